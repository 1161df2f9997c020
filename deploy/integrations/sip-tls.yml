# Adds SIP over TLS to deploy/compose.yml (docs/integrations/listeners.md). It needs the key and the variables that sip.yml
# describes, and a certificate and its private key, with mode 644, in deploy/secrets/sip-tls.crt and sip-tls.key.

services:
  router-1:
    environment: &environment
      DNC_SIP_TLS_LISTEN: 0.0.0.0:5061
      DNC_SIP__TLS_CERT: /run/secrets/sip-tls.crt
      DNC_SIP__TLS_KEY: /run/secrets/sip-tls.key
      DNC_SIP__PEERS: '{ switch = { sources = ["${SIP_SOURCE:?set it to the address of the switch}"], key_file = "/run/secrets/sip.key" } }'
    secrets: &secrets [sip.key, sip-tls.crt, sip-tls.key]
    ports: ["${PUBLISH_ON:-127.0.0.1}:5061:5061"]
  router-2:
    environment: *environment
    secrets: *secrets
    ports: ["${PUBLISH_ON:-127.0.0.1}:5063:5061"]

secrets:
  sip.key: {file: "${SECRETS:-./secrets}/sip.key"}
  sip-tls.crt: {file: "${SECRETS:-./secrets}/sip-tls.crt"}
  sip-tls.key: {file: "${SECRETS:-./secrets}/sip-tls.key"}
