// The everyday operations with a generated TypeScript client. Prints the outcome of each.

const { readFileSync } = require('node:fs');

const [client, basePath, keyFile] = process.argv.slice(2);
const api = require(client);
const settings = new api.Configuration({ basePath, accessToken: readFileSync(keyFile, 'utf8').trim() });
const phoneNumber = '(201) 555-0151';

const gate = () =>
  new api.GateApi(settings).passGateRaw({ phone: phoneNumber, purpose: 'marketing', technology: 'ai_voice' }).then(
    ({ raw }) => raw.status,
    ({ response }) => response.status,
  );

async function main() {
  const checks = new api.CheckApi(settings);
  console.log((await checks.check({ check: { phoneNumber: '(201) 555-0100' } })).verdict, await gate());
  const newExemption = { phoneNumber, ground: 'consent', since: new Date('2026-12-01'), grantedBy: 'form' };
  console.log((await new api.ExemptionApi(settings).grantExemption({ newExemption })).ground, await gate());
  const newSuppression = { phoneNumber, reason: 'asked', addedBy: 'agent' };
  await new api.SuppressionApi(settings).addSuppression({ newSuppression });
  console.log((await checks.checkByPath({ phone: phoneNumber })).verdict);
  const madeCalls = { calls: [{ phoneNumber, calledAt: new Date() }] };
  console.log((await new api.AuditApi(settings).reportCalls({ madeCalls })).recorded);
}

main();
