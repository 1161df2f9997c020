//! Describes in words which lists block a number, and what limits the validity of a CLEAR.

use dnc_proto::v1;

/// The distinct names of the sources that list a number and that no exemption overrides.
pub fn blocking_lists(result: &v1::PackedAnswer) -> Vec<String> {
    let name = |evidence: &v1::Evidence| {
        if !evidence.rule_id.is_empty() {
            "blocking rules".to_owned()
        } else if !evidence.suppression_id.is_empty() {
            format!("{} opt-outs", evidence.registry)
        } else {
            format!("{} list", evidence.registry)
        }
    };
    let mut names: Vec<_> = result.evidence.iter().filter(|item| item.listed && !item.lifted).map(name).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// What expires at a result's `valid_until`. A router reports only the time, so this names every candidate.
pub fn expiration(result: &v1::PackedAnswer) -> String {
    let lists = result.evidence.iter().filter(|list| list.version > 0);
    let mut causes: Vec<_> =
        lists.map(|list| format!("the {} list dated {} becomes too old", list.registry, list.list_date)).collect();
    causes.extend(result.exemption.iter().map(|item| format!("a clean row's {} exemption expires", item.ground)));
    match causes.as_slice() {
        [] => "At that time, a list, waiver or consent that a clean row relies on expires.".into(),
        [cause] => format!("The results expire no later than when {cause}."),
        _ => format!("The results expire no later than when {}, whichever is first.", causes.join(" or ")),
    }
}
