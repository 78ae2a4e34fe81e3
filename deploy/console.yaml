# Adds the web console on http://127.0.0.1:9480, with changes allowed:
#
#   docker compose -f deploy/compose.yaml -f deploy/console.yaml up -d

services:
  registry-1:
    environment:
      FULMAR_CONSOLE_LISTEN: 0.0.0.0:9480
      FULMAR_CONSOLE_READ_ONLY: "false"
    ports: ["127.0.0.1:9480:9480"]
