<?xml version="1.0"?>
<!-- One call. It succeeds if the carrier is busy (486) or the call is declined (403, 603) or has no route (404). -->
<scenario name="call">
  <send retrans="500"><![CDATA[
    INVITE sip:[service]@[remote_ip]:[remote_port][parameters] SIP/2.0
    Via: SIP/2.0/UDP [local_ip]:[local_port];branch=z9hG4bK-[pid]-[call_number]
    From: <sip:2015550199@[local_ip]>;tag=[pid]
    To: <sip:[service]@[remote_ip]>
    Call-ID: [call_id]
    CSeq: 1 INVITE
    Contact: <sip:2015550199@[local_ip]:[local_port]>
    Max-Forwards: 70
    Content-Length: 0

  ]]></send>
  <recv response="100" optional="true"/>
  <recv response="486" optional="true" next="ack"/>
  <recv response="403" optional="true" next="ack"/>
  <recv response="404" optional="true" next="ack"/>
  <recv response="603"/>
  <label id="ack"/>
  <send><![CDATA[
    ACK sip:[service]@[remote_ip]:[remote_port][parameters] SIP/2.0
    [last_Via:]
    [last_From:]
    [last_To:]
    Call-ID: [call_id]
    CSeq: 1 ACK
    Max-Forwards: 70
    Content-Length: 0

  ]]></send>
</scenario>
