<?xml version="1.0"?>
<!-- One redirect query. Field 0 is the number, and field 1 is 1 if the response must be 603 instead of 302. -->
<scenario name="redirect">
  <nop>
    <action>
      <assignstr assign_to="text" value="[field1]"/>
      <todouble assign_to="value" variable="text"/>
      <test assign_to="listed" variable="value" compare="equal" value="1"/>
    </action>
  </nop>
  <nop next="declined" test="listed"/>
  <send retrans="500"><![CDATA[
    INVITE sip:+[field0]@[remote_ip]:[remote_port] SIP/2.0
    Via: SIP/2.0/UDP [local_ip]:[local_port];branch=z9hG4bK-[pid]-[call_number]
    From: <sip:+12015550199@[local_ip]>;tag=[call_number]
    To: <sip:+[field0]@[remote_ip]>
    Call-ID: [call_id]
    CSeq: 1 INVITE
    Max-Forwards: 70
    Content-Length: 0

  ]]></send>
  <recv response="302" next="ack"/>
  <label id="declined"/>
  <send retrans="500"><![CDATA[
    INVITE sip:+[field0]@[remote_ip]:[remote_port] SIP/2.0
    Via: SIP/2.0/UDP [local_ip]:[local_port];branch=z9hG4bK-[pid]-[call_number]
    From: <sip:+12015550199@[local_ip]>;tag=[call_number]
    To: <sip:+[field0]@[remote_ip]>
    Call-ID: [call_id]
    CSeq: 1 INVITE
    Max-Forwards: 70
    Content-Length: 0

  ]]></send>
  <recv response="603"/>
  <label id="ack"/>
  <send><![CDATA[
    ACK sip:+[field0]@[remote_ip]:[remote_port] SIP/2.0
    [last_Via:]
    [last_From:]
    [last_To:]
    Call-ID: [call_id]
    CSeq: 1 ACK
    Max-Forwards: 70
    Content-Length: 0

  ]]></send>
</scenario>
