use super::*;

/// Splits `texts` at `|`, and returns those that are not classified as `expected`.
fn misclassified(texts: &str, expected: ReplyIntent) -> Vec<(&str, ReplyIntent)> {
    texts.split('|').map(|text| (text, classify(text))).filter(|(_, actual)| *actual != expected).collect()
}

#[test]
fn any_reasonable_wording_is_an_opt_out() {
    let texts = "STOP| stop. |Stop All|please cancel|End|quit!!|Revoke|OPT-OUT|I want to unsubscribe from this|stop, wrong person|\
        Don’t call me again|DO NOT TEXT|can you stop calling me at work|take me off your list|no more messages|Alto|🛑 STOP 🛑|\
        I said stop|Not interested, stop|Do not ever call me again|no más|STOOOOP|s.t.o.p|sotp|unsuscribe|STOP_PROMOTIONS|\
        Quit\n- Pat|stop\nSent from my Galaxy|If you don't stop I will sue|Kindly remove our number from your database|\
        I withdraw my permission|I'd rather not be contacted|> Sale today. Reply STOP to end\nstop|\
        Liked “Sale today. Reply STOP to end” but stop texting me|Dejen de llamarme|No me manden más mensajes|\
        Quítenme de su lista|Quiero darme de baja|Ne m'appelez plus|Arrêtez de m'écrire|Je ne veux plus recevoir de messages|\
        Retirez mon numéro s'il vous plaît|Stop at once|Lose my #|dontcallme|Kindly refrain from contacting me|\
        I'd appreciate it if you didn't text me|Put a stop to these texts|Can you please stop?|do not contcat me|remvoe me|\
        Don't call me. Thanks|no me esten yamando|Would you mind removing me from these alerts";
    assert_eq!(misclassified(texts, ReplyIntent::OptOut), []);
}

#[test]
fn ambiguous_reply_needs_review() {
    let texts = "you have the wrong guy|not interested|👎|Disliked “Sale today”|How did you get my number?|This is harassment|\
        Don't call me until March|I sent STOP by mistake|Reply STOP to opt out|不要再发了|no me interesa|mauvais numéro|\
        too many texts from you|My father passed away|Do not call before 9, call me at noon|No need to follow up|\
        STOO|plz stahp|ur blocked|Can you not|I never said stop";
    assert_eq!(misclassified(texts, ReplyIntent::Review), []);
}

#[test]
fn harmless_reply_with_opt_out_words_is_ignored() {
    let texts = "START|HELP|yes|no|thanks|call me|cancel my appointment on Monday|stop by at noon|see you at the bus stop|weekend|\
        at the end of May|You guys never called me back|Loved “Sale today! Reply STOP to opt out”|Please don't stop the reminders|\
        I don't want to opt out|Don't hesitate to call|I am trying to quit smoking|\
        subscribe|👍|Necesito cancelar mi cita|No me llamaron ayer|Je suis à l'arrêt de bus|N'arrêtez pas";
    assert_eq!(misclassified(texts, ReplyIntent::Other), []);
}

#[test]
fn long_and_malformed_texts_are_classified() {
    let long = |times| "We had a lovely time. ".repeat(times) + "Stop texting me.";
    assert_eq!([long(200), long(10_000)].map(|text| classify(&text)), [ReplyIntent::OptOut, ReplyIntent::Review]);
    assert!(["", "\"", "Liked “", ">", "\u{0}", "İ"].map(classify).iter().all(|intent| *intent != ReplyIntent::OptOut));
}

#[test]
fn button_payload_is_an_opt_out_unless_it_is_an_everyday_word() {
    let classify_all = |parts: &[&str]| classify_parts(&parts.iter().map(ToString::to_string).collect::<Vec<_>>());
    let actual = [
        classify_all(&["Later", "STOP"]),
        classify_all(&["Cancel appointment", "cancel"]),
        classify_all(&["Cancel", "cancel"]),
        classify_all(&[]),
    ];
    assert_eq!(actual, [ReplyIntent::OptOut, ReplyIntent::Review, ReplyIntent::OptOut, ReplyIntent::Review]);
}

#[test]
fn opt_outs_without_a_pattern_are_not_missed() {
    let texts = "That had better be the final message from your shop|quit blowing up this line of mine|je veux pu de vos affaires par texto|\
        Que esta sea la última llamada|keep your promos to yourselves from now on|never mind lose my number|\
        Don't forget to delete my number";
    assert!(
        texts.split('|').all(|text| classify(text) >= ReplyIntent::Review),
        "{:?}",
        misclassified(texts, ReplyIntent::OptOut)
    );
}

#[test]
fn opt_out_after_a_quoted_reaction_is_detected() {
    let texts = "Liked “Sale today” stop|Liked “Sale today” but I said \"stop\"|Liked \"Sale today\" now \"STOP\"|\
        Liked “Sale today on all of our… stop|Liked “Sale today\nSTOP|Loved “Our “best” sale” unsubscribe|Liked an image. Stop";
    assert!(
        texts.split('|').all(|text| classify(text) >= ReplyIntent::Review),
        "{:?}",
        misclassified(texts, ReplyIntent::OptOut)
    );
    let quotes = "Emphasized \"We said \"no more\" fees. Text STOP to end\"|Liked “Sale today. Reply STOP to opt…";
    assert_eq!(misclassified(quotes, ReplyIntent::Other), []);
}

#[test]
fn a_request_after_an_explanation_is_an_opt_out() {
    let texts = "We moved away last year, remove my number|I have a plumber, so turn the alerts off|\
        One more call and I'll sue|Ya tengo seguro, suspendan los mensajes|J'ai déménagé, textez-moi pu";
    assert_eq!(misclassified(texts, ReplyIntent::OptOut), []);
}

#[test]
fn contact_request_is_not_mistaken_for_an_opt_out() {
    let texts = "Je voudrais me réabonner|Me quiero suscribir|Rappelez plus tard svp|Envoyez-moi plus de photos|\
        Don't lose my number|I don't want to be removed|No borren mi número|The stain won't go away";
    let opt_outs: Vec<&str> = texts.split('|').filter(|text| classify(text) == ReplyIntent::OptOut).collect();
    assert!(opt_outs.is_empty(), "{opt_outs:?}");
}

#[test]
fn reaction_with_a_comment_needs_review() {
    let texts = "Liked “Reply STOP to opt out” yes that|Emphasized \"Text STOP to end\" this one|\
        Le gusta “Responda ALTO para salir” eso|Liked “Sale today. Reply STOP to opt… do it";
    assert_eq!(misclassified(texts, ReplyIntent::Review), []);
    let bare = "Liked “Reply STOP to opt out”.|Loved “Sale today” 👍|Liked “Sale today”\nSent from my iPhone";
    assert_eq!(misclassified(bare, ReplyIntent::Other), []);
}

#[test]
fn a_request_for_texts_instead_of_calls_is_never_dropped() {
    let texts = "Don't call me when I never asked you to, text me only|Do not call, text me instead|\
        Stop calling after I said no. Just text me|No me llamen, mejor escríbanme|Don't call me now or ever, just text me|\
        Don't call me today or any other day. Text me|please use email going forward";
    assert_eq!(misclassified(texts, ReplyIntent::Review), []);
    let calls =
        "Don't call me now, I'm driving. Call me after 5|Don't text, call me instead|Don't call me today, text me";
    assert_eq!(misclassified(calls, ReplyIntent::Other), []);
}
