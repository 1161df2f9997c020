//! Values of the types for attempt limits and reassigned numbers, which feature level 6 added.

use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::catalog::tenant::TenantOptions;
use dnc_core::optouts::reassigned::{AnswerBatch, AnswerKind, AnswerLog, ReassignedAnswer};
use dnc_core::policy::{AttemptRule, AttemptSettings, CallProfile};
use dnc_core::shard::attempts::{AttemptAction, AttemptLog, AttemptRequest, CallKey, CallTags};
use dnc_core::shard::command::ShardCommand;
use jiff::civil::date;

use super::values;

pub fn attempts() -> (AttemptRule, AttemptSettings, ShardCommand, AttemptLog) {
    let profile = CallProfile::parse("voice", "marketing", "manual").expect("a profile");
    let rule = AttemptRule {
        state: "US-TX".parse().ok(),
        effective: Some(date(2026, 12, 1)),
        max: 6,
        window_hours: 168,
        profile,
        campaign: "solar".into(),
        citation: "policy".into(),
        confidence: None,
    };
    let (mut options, mut log) = (TenantOptions::default(), AttemptLog::default());
    options.brands.insert("North");
    options.campaigns.insert("solar");
    let (call, tags) = (CallKey::new("call-1"), CallTags::new(&options, ["North", "solar"], profile));
    let limits = Vec::from_iter(rule.limit(&options, tags));
    let request = AttemptRequest {
        tenant: TenantId(2),
        number: values::number(),
        action: AttemptAction::Reserve,
        id: 5,
        call,
        at_ms: 7,
        tags,
        limits,
    };
    log.apply(&request);
    (rule, AttemptSettings::default(), ShardCommand::Attempts(vec![request]), log)
}

pub fn answers() -> (ShardCommand, AnswerLog) {
    let (answered_on, since, import) = (date(2026, 12, 17), date(2026, 3, 1), Some(RequestId(1 << 90)));
    let answer = ReassignedAnswer { answered_on, since, kind: AnswerKind::NoData, import, is_undone: true };
    let (items, source, author) = (vec![(values::number(), answer)], "reseller".into(), "a".into());
    (
        ShardCommand::RecordAnswers(AnswerBatch { tenant: TenantId(2), items, source, author, at_ms: 7 }),
        AnswerLog(vec![answer]),
    )
}
