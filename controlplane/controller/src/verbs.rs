//! What operators have asked for, as events: what, who, and what came of it.

use crate::controller::Controller;
use crate::limits::{SAME_REFUSAL_MS, WHO_CHARS_MAX};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::RecordVerbRequest;
use phoenixmldb_state::{Command, Level};
use phoenixmldb_types::boxed;

/// The text with `?` for everything that a terminal might obey. It comes from a client, and nobody has checked it.
fn printable(text: &str, chars_max: usize) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || c.is_ascii_graphic() || c == ' ';
    text.chars().take(chars_max).map(|c| if is_plain(c) { c } else { '?' }).collect()
}

/// The event: its level, its subject and its text.
fn event(asked: &RecordVerbRequest) -> (Level, String, String) {
    let RecordVerbRequest { subject, verb, who, refusal, .. } = asked;
    let who = match printable(who, WHO_CHARS_MAX) {
        who if who.is_empty() => "somebody".to_owned(),
        who if asked.verified => who,
        who => format!("{who} (unverified)"),
    };
    let verb = printable(verb, usize::MAX);
    let subject = if subject.is_empty() { "control".to_owned() } else { printable(subject, usize::MAX) };
    match refusal.is_empty() {
        true => (Level::Info, subject, format!("{who} asked for: {verb}; accepted")),
        false => {
            (Level::Warn, subject, format!("{who} asked for: {verb}; refused: {}", printable(refusal, usize::MAX)))
        }
    }
}

impl Controller {
    /// Records what an operator has asked for. The same refusal again, as scripts get it that try until it works, is one event
    /// in a minute: others have to stay in the list.
    #[boxed]
    pub async fn record_verb(&self, asked: &RecordVerbRequest) -> Result<(), PublicError> {
        self.confirm_leader().await?;
        let ((level, subject, text), now_ms) = (event(asked), self.clock.wall_ms());
        let state = self.state.borrow().clone();
        let is_recent = |time_ms: u64| now_ms.saturating_sub(time_ms) < SAME_REFUSAL_MS;
        let mut recent = state.events.iter().rev().take_while(|event| is_recent(event.time_ms));
        if level == Level::Warn && recent.any(|event| event.subject == subject && event.text == text) {
            return Ok(());
        }
        self.propose(&Command::Record { level, subject, text, by: "operator".to_owned(), now_ms }).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_says_who_what_and_the_result() {
        let asked = |who: &str, refusal: &str| RecordVerbRequest {
            subject: "node4".into(),
            verb: "remove-node node4".into(),
            who: who.into(),
            refusal: refusal.into(),
            ..RecordVerbRequest::default()
        };
        let text = |who: &str, refusal: &str| event(&asked(who, refusal)).2;
        assert_eq!(text("änn@laptop", ""), "änn@laptop (unverified) asked for: remove-node node4; accepted");
        let refused = text("", "it holds 16 copies");
        assert_eq!(refused, "somebody asked for: remove-node node4; refused: it holds 16 copies");
        let hostile = text("\u{1b}]0;x\u{7}\u{202e}", "a\nb");
        assert_eq!(hostile, "?]0;x?? (unverified) asked for: remove-node node4; refused: a?b");
        assert_eq!(text(&"a".repeat(900), "").len(), WHO_CHARS_MAX + text("a", "").len() - 1);
    }
}
