# Adds SIP over UDP and TCP to deploy/compose.yml (docs/integrations/listeners.md). First create the switch's key:
#
#   dnc key add switch --role telephony --tenant default --out deploy/secrets/sip.key && chmod 644 deploy/secrets/sip.key
#
#   PUBLISH_ON  the host address of the ports (default: 127.0.0.1)
#   SIP_SOURCE  the switch's address or network. A switch on this host appears as the gateway of the Compose network

services:
  router-1:
    environment: &environment
      DNC_SIP_LISTEN: 0.0.0.0:5060
      DNC_SIP__PEERS: '{ switch = { sources = ["${SIP_SOURCE:?set it to the address of the switch}"], key_file = "/run/secrets/sip.key" } }'
    secrets: &secrets [sip.key]
    ports: ["${PUBLISH_ON:-127.0.0.1}:5060:5060/udp", "${PUBLISH_ON:-127.0.0.1}:5060:5060/tcp"]
  router-2:
    environment: *environment
    secrets: *secrets
    ports: ["${PUBLISH_ON:-127.0.0.1}:5062:5060/udp", "${PUBLISH_ON:-127.0.0.1}:5062:5060/tcp"]

secrets:
  sip.key: {file: "${SECRETS:-./secrets}/sip.key"}
