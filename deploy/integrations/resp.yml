# Adds the Redis protocol to deploy/compose.yml (docs/integrations/listeners.md).
#
#   PUBLISH_ON  the host address of the ports (default: 127.0.0.1)
#   RESP_TLS    false for plaintext

services:
  router-1:
    environment: &environment
      DNC_RESP_LISTEN: 0.0.0.0:6379
      DNC_RESP__TLS: ${RESP_TLS:-true}
    ports: ["${PUBLISH_ON:-127.0.0.1}:6379:6379"]
  router-2:
    environment: *environment
    ports: ["${PUBLISH_ON:-127.0.0.1}:6380:6379"]
