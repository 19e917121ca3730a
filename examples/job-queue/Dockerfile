# From the root of the repository: docker build -f examples/job-queue/Dockerfile -t job-queue .
FROM rust:1.95-bookworm AS build
WORKDIR /src
COPY . .
# In this workspace, `bench` is the profile that also optimises dependencies.
RUN cargo build --locked --profile bench -p job-queue

FROM debian:bookworm-slim
RUN useradd --system queue && install -d -o queue /data
COPY --from=build /src/target/release/job-queue /usr/local/bin/
USER queue
ENV LISTEN=0.0.0.0:4000 HTTP=0.0.0.0:8080 DATA=/data
VOLUME /data
EXPOSE 8080
ENTRYPOINT ["job-queue"]
