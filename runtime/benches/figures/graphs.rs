//! Draws the graphs of the manual from the curves in the benchmark's JSON output.

use std::error::Error;
use std::path::Path;

use plotters::prelude::*;
use serde_json::Value;

/// The systems, each with its key prefix and a colour that colour-blind readers can tell apart.
const SYSTEMS: [(&str, &str, RGBColor); 3] = [
    ("CMSL", "cmsl_", RGBColor(0, 114, 178)),
    ("OmniPaxos", "omnipaxos_", RGBColor(230, 159, 0)),
    ("etcd", "etcd_", RGBColor(90, 90, 90)),
];

/// For each graph: the file, the key of its curves, and the titles of the horizontal and vertical axis.
const GRAPHS: [(&str, &str, &str, &str); 4] = [
    (
        "latency.svg",
        "latency_us_by_calls",
        "Durable calls per second",
        "Median latency (µs)",
    ),
    (
        "clients.svg",
        "calls_by_clients",
        "Clients",
        "Durable calls per second",
    ),
    (
        "servers.svg",
        "idle_percent_by_servers",
        "Idle servers",
        "Processor time of a host (% of a core)",
    ),
    (
        "hosts.svg",
        "idle_percent_by_hosts",
        "Hosts",
        "Processor time of an idle host (% of a core)",
    ),
];

/// Reads a file of results, and writes the graphs into the same folder.
pub fn main(results: &Path) -> Result<(), String> {
    let draw_all = || -> Result<(), Box<dyn Error>> {
        let json: Value = serde_json::from_slice(&std::fs::read(results)?)?;
        for (file, key, across, up) in GRAPHS {
            draw(&json, key, across, up, &results.with_file_name(file))?;
        }
        Ok(())
    };
    draw_all().map_err(|error| format!("{}: {error}", results.display()))
}

fn draw(
    json: &Value,
    key: &str,
    across: &str,
    up: &str,
    file: &Path,
) -> Result<(), Box<dyn Error>> {
    let curve = |key: &str| serde_json::from_value::<Vec<(f64, f64)>>(json[key].clone()).ok();
    let of_systems = SYSTEMS.map(|(name, prefix, colour)| {
        let own = curve(key).filter(|_| name == SYSTEMS[0].0);
        Some((
            name,
            colour,
            own.or_else(|| curve(&format!("{prefix}{key}")))?,
        ))
    });
    let curves: Vec<_> = of_systems.into_iter().flatten().collect();
    let points = || curves.iter().flat_map(|(.., points)| points);
    let right = points().map(|point| point.0).reduce(f64::max);
    let right = right.ok_or(format!("there is no curve {key}"))?;
    let top = points().map(|point| point.1).fold(0.0, f64::max);
    let area = SVGBackend::new(file, (720, 380)).into_drawing_area();
    area.fill(&WHITE)?;
    let mut chart = ChartBuilder::on(&area)
        .margin(16)
        .x_label_area_size(48)
        .y_label_area_size(76)
        .build_cartesian_2d(0.0..right * 1.05, 0.0..top * 1.1)?;
    let (font, label) = (("sans-serif", 17), |value: &f64| {
        format!("{}", *value as f32)
    });
    chart
        .configure_mesh()
        .max_light_lines(0)
        .x_labels(8)
        .y_labels(6)
        .x_label_formatter(&label)
        .y_label_formatter(&label)
        .label_style(font)
        .x_desc(across)
        .y_desc(up)
        .draw()?;
    for (name, colour, points) in &curves {
        let style = colour.filled().stroke_width(2);
        let line = LineSeries::new(points.iter().copied(), style).point_size(3);
        let sample = move |(x, y)| PathElement::new([(x, y), (x + 20, y)], style);
        chart.draw_series(line)?.label(*name).legend(sample);
    }
    if curves.len() > 1 {
        chart
            .configure_series_labels()
            .position(SeriesLabelPosition::UpperMiddle)
            .background_style(WHITE)
            .label_font(font)
            .draw()?;
    }
    Ok(area.present()?)
}
