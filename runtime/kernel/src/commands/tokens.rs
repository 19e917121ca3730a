//! `kernel token`: creates, lists and retires the bearer tokens of the HTTP gateway.

use super::CommandError;
use super::syntax::cluster_command;
use crate::commands::polling::{status_of, wait_for};
use crate::options::arguments::{is_set, option, switch, value, values};
use clap::{Arg, ArgAction, ArgMatches};
use cmsl_base::identity::ServerId;
use cmsl_client::call::directory::{DirectoryCall, DirectoryReply, Token, TokenCall, TokenRights};
use cmsl_client::contact::Contact;
use cmsl_net::status::ClusterStatus;
use ring::rand::{SecureRandom as _, SystemRandom};
use std::fmt::Write as _;

/// Minimum and maximum length of a secret that the operator supplies.
const SECRET_LENGTHS: std::ops::RangeInclusive<usize> = 32..=512;

/// A validated `kernel token` command.
#[derive(Debug, PartialEq, Eq)]
pub struct TokenCommand {
    call: TokenCall,
    /// The secret to print, if it was generated.
    pub secret: Option<String>,
}

pub(super) fn subcommand() -> clap::Command {
    let about = "Print a new bearer token for the HTTP gateway, or list the tokens";
    let form = "BIN kernel token [NAME] (--data FOLDER | --cluster CLUSTER)\n                        \
                [--allow PATTERN]… [--read-only] [--from-file FILE] [--retire]";
    let allow = "Permit CLASS/NAME/METHOD or blobs/STORE/NAME, in which each part may end\n\
                 with `*`, or /FUNCTION. `status` permits the status page, and `*` everything";
    let options = [
        option("allow", "PATTERN", allow).action(ArgAction::Append),
        switch("read-only", "Permit only requests that change nothing"),
        option(
            "from-file",
            "FILE",
            "Use the secret in this file instead of a new one",
        ),
        switch("retire", "Revoke the older of the token's two secrets").conflicts_with_all([
            "allow",
            "read-only",
            "from-file",
        ]),
    ];
    cluster_command("token", about, form)
        .arg(Arg::new("NAME").help("The service that will use the token"))
        .args(options.map(|option| option.requires("NAME")))
        .after_help(
            "For an existing NAME, the command adds a second secret, and --allow replaces the rights of\n\
             both. `remove NAME` revokes the token.",
        )
}

pub(super) fn convert(matches: &ArgMatches) -> Result<TokenCommand, String> {
    let plain = |call| Ok(TokenCommand { call, secret: None });
    let name = match value(matches, "NAME") {
        None => return plain(TokenCall::List),
        Some(name) if is_set(matches, "retire") => {
            return plain(TokenCall::Retire(name.to_owned()));
        }
        Some(name) => name.to_owned(),
    };
    let patterns = values(matches, "allow");
    if let Some(wrong) = patterns.iter().find(|it| !TokenRights::is_pattern(it)) {
        return Err(format!(
            "--allow {wrong}: expected CLASS/NAME/METHOD, such as 'stock/berlin/*' or 'stock/*', or \
             blobs/STORE/NAME, /FUNCTION, `status` or '*'; a `*` can only end a part"
        ));
    }
    let file = value(matches, "from-file");
    let secret = file.map_or_else(generate, read_secret)?;
    let token = Token {
        name,
        rights: TokenRights {
            patterns,
            is_read_only: is_set(matches, "read-only"),
        },
        digest: Token::digest_of(secret.as_bytes()),
        previous: None,
    };
    Ok(TokenCommand {
        call: TokenCall::Add(Box::new(token)),
        secret: file.is_none().then_some(secret),
    })
}

fn generate() -> Result<String, String> {
    let mut bits = [0; 32];
    (SystemRandom::new().fill(&mut bits)).map_err(|_| "the system provides no random numbers")?;
    Ok(format!("cmsl_{}", blake3::Hash::from(bits).to_hex()))
}

fn read_secret(file: &str) -> Result<String, String> {
    let bytes = std::fs::read(file).map_err(|why| format!("--from-file {file}: {why}"))?;
    let text = String::from_utf8_lossy(&bytes);
    let secret = text.trim_start_matches('\u{feff}').trim();
    if SECRET_LENGTHS.contains(&secret.len()) && secret.bytes().all(|it| it.is_ascii_graphic()) {
        return Ok(secret.to_owned());
    }
    let (least, most) = SECRET_LENGTHS.into_inner();
    Err(format!(
        "--from-file {file}: expected one word of {least} to {most} ASCII characters, such as the \
         output of `openssl rand -hex 32`"
    ))
}

/// Runs the command, and returns the list of tokens if it asks for that.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub fn token(cluster: &Contact, command: &TokenCommand) -> Result<String, CommandError> {
    let ask = |call: TokenCall| {
        let call = DirectoryCall::Token(call);
        let listed = cluster.connector().with(|client| {
            client.ask_directory_for(&call, |reply| match reply {
                DirectoryReply::Tokens(tokens) => Some(tokens.all().to_vec()),
                DirectoryReply::Done => Some(Vec::new()),
                _ => None,
            })
        });
        listed.map_err(CommandError::Call)
    };
    let widened = match &command.call {
        TokenCall::Add(new) if !new.rights.is_read_only && !new.rights.patterns.is_empty() => {
            let mut all = ask(TokenCall::List)?.into_iter();
            all.find(|it| it.name == new.name && it.rights.is_read_only)
        }
        _ => None,
    };
    let listed = ask(command.call.clone())?;
    if let Some(token) = widened {
        eprintln!(
            "warning: the secrets of token {} are no longer read-only, because --allow replaces all rights and \
             --read-only is missing",
            token.name
        );
    }
    if command.call != TokenCall::List {
        await_all_hosts(cluster);
    }
    if let TokenCall::Add(token) = &command.call {
        warn_of_mismatches(cluster, &token.rights.patterns);
    }
    let width = listed.iter().map(|it| it.name.chars().count()).max();
    let (width, mut text) = (width.unwrap_or(0), String::new());
    for token in listed {
        let (name, patterns) = (&token.name, token.rights.patterns.join(" "));
        let reads = if token.rights.is_read_only {
            "  (read-only)"
        } else {
            ""
        };
        let second = token.previous.map_or("", |_| "  (two secrets)");
        let _ = writeln!(text, "{name:width$}  {patterns}{reads}{second}");
    }
    Ok(text)
}

/// The patterns stay in force, because a later program or server may match them.
fn warn_of_mismatches(cluster: &Contact, patterns: &[String]) {
    let (Some(gateway), Ok(status)) = (
        crate::gateway::offered(),
        status_of(cluster, &cluster.access()),
    ) else {
        return;
    };
    let servers = status.servers.iter().map(|it| &it.about);
    let servers = Vec::from_iter(servers.filter_map(|it| Some((&*it.class, it.name.as_deref()?))));
    for pattern in patterns {
        if let Some(why) = gateway.mismatch(pattern, &servers) {
            eprintln!("warning: --allow {pattern} matches nothing at present: {why}");
        }
    }
}

/// Waits until the hosts that follow the directory's leader have applied its commands, so that their
/// gateways refuse a revoked secret. The others do so as soon as they have caught up.
pub(super) fn await_all_hosts(cluster: &Contact) {
    if !all_hosts_confirm(cluster) {
        eprintln!(
            "warning: the change is stored, but not every host has confirmed it; their gateways \
             may not apply it yet. Run `kernel status` to find the hosts that are behind"
        );
    }
}

fn all_hosts_confirm(cluster: &Contact) -> bool {
    let access = cluster.access();
    let directory = |status: ClusterStatus| {
        (status.servers.into_iter()).find(|view| view.about.server == ServerId::DIRECTORY)
    };
    let mut target = None;
    let is_confirmed = wait_for(|| {
        Ok(directory(status_of(cluster, &access)?).is_none_or(|view| {
            let target = *target.get_or_insert(view.issued);
            let mut replicas = view.replicas.iter();
            replicas.all(|(host, it)| it.issued >= target || view.missing.contains(host))
        }))
    });
    is_confirmed.unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_that_does_not_answer_has_not_confirmed_a_change() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let cluster = Contact::named(&listener.local_addr().unwrap().to_string()).unwrap();
        drop(listener);
        assert!(!all_hosts_confirm(&cluster));
    }
}
