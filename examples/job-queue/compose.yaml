x-instance: &instance
  build: { context: ../.., dockerfile: examples/job-queue/Dockerfile }
  restart: unless-stopped

x-peers: &peers a=a:4000,b=b:4000,c=c:4000
x-secret: &secret "${SECRET:?create one with openssl rand -hex 32}"

services:
  a:
    <<: *instance
    environment: { NAME: a, PEERS: *peers, SECRET: *secret }
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["a:/data"]
  b:
    <<: *instance
    environment: { NAME: b, PEERS: *peers, SECRET: *secret }
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["b:/data"]
  c:
    <<: *instance
    environment: { NAME: c, PEERS: *peers, SECRET: *secret }
    ports: ["127.0.0.1:8083:8080"]
    volumes: ["c:/data"]

volumes: { a: {}, b: {}, c: {} }
