# Adds the HTTP integrations to deploy/compose.yml (docs/integrations/listeners.md).
#
#   PUBLISH_ON  the host address of the ports (default: 127.0.0.1)
#   HTTP_TLS    false for plaintext

services:
  router-1:
    environment: &environment
      DNC_INTEGRATIONS_LISTEN: 0.0.0.0:7484
      DNC_INTEGRATIONS__TLS: ${HTTP_TLS:-true}
    ports: ["${PUBLISH_ON:-127.0.0.1}:7484:7484"]
  router-2:
    environment: *environment
    ports: ["${PUBLISH_ON:-127.0.0.1}:7485:7484"]
