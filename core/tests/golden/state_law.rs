//! Values of the types for state rules and refusals of consent, which feature level 6 added.

use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::catalog::Catalog;
use dnc_core::optouts::exemption::Refusal;
use dnc_core::policy::{Channel, PolicyMode, Relationship};
use dnc_core::shard::command::{Refusals, ShardCommand};

use super::values;

pub fn refusal() -> ShardCommand {
    let (id, date) = (RequestId(1 << 90), Some(jiff::civil::date(2026, 12, 1)));
    let items = vec![Refusal { id, number: values::number(), date, brand: "North".into(), is_do_not_call: true }];
    let (source, author) = ("crm".into(), "a".into());
    ShardCommand::Refuse(Refusals { tenant: TenantId(2), items, source, author, at_ms: 7, import: Some(id) })
}

pub fn catalog() -> Catalog {
    let (mut tenant, state) = (values::tenant(), "US-TX".parse().expect("a state"));
    tenant.options = values::options();
    let policies = &mut tenant.options.policies;
    (policies.state_rules, policies.waived_states) = (PolicyMode::Enforce, [(state, "businesses only".into())].into());
    let rule = &mut policies.rules.consent[0];
    (rule.state, rule.channel, rule.unless) = (Some(state), Some(Channel::Text), Some(Relationship::Contract));
    Catalog { tenants: [tenant].into_iter().collect(), ..Catalog::default() }
}
