# The health check of the nodes in compose.yaml.
services:
  checked:
    # Succeeds if this node serves a read, for which it needs a majority.
    healthcheck:
      test: [CMD, /doozer, rev, --timeout=3s, "--uri=doozer:?ca=127.0.0.1&stay=named&key=/keys/admin.key"]
      interval: 5s
      timeout: 5s
      start_period: 1m
