//! The details that a client provides about a call, which determine the rules that apply.

use serde::{Deserialize, Serialize};

use super::Address;
use crate::base::failure::InvalidField;

named_enum! {
    /// How the called party is reached.
    Channel, "voice or text" {
        /// A call, including ringless voicemail.
        Voice = "voice",
        /// A text message.
        Text = "text",
    }
}

named_enum! {
    /// Why the call is made.
    Purpose, "marketing or informational" {
        /// Advertising or sales.
        Marketing = "marketing",
        /// Any other purpose, including surveys and political calls.
        Informational = "informational",
    }
}

named_enum! {
    /// How the call is dialed and spoken.
    Technology, "manual, autodialer, prerecorded or ai_voice" {
        /// A person dials and speaks.
        Manual = "manual",
        /// An autodialer dials, and a person speaks.
        Autodialer = "autodialer",
        /// A recording plays.
        Prerecorded = "prerecorded",
        /// A generated voice speaks. The rules for recordings apply (FCC 24-17).
        AiVoice = "ai_voice",
    }
}

/// The attributes of a call that rules depend on. `None` means unknown, so the rules for every possible value apply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct CallProfile {
    /// Voice or text.
    pub channel: Option<Channel>,
    /// Marketing or informational.
    pub purpose: Option<Purpose>,
    /// The dialing technology.
    pub technology: Option<Technology>,
}

/// A call's profile, and where the called party is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct CallOptions {
    /// The call's channel, purpose and technology.
    pub profile: CallProfile,
    /// The called party's address.
    pub address: Address,
}

/// Parses a field unless it is blank.
pub(super) fn parse_optional<T>(
    text: &str,
    parse: impl FnOnce(&str) -> Result<T, InvalidField>,
) -> Result<Option<T>, InvalidField> {
    Some(text.trim()).filter(|text| !text.is_empty()).map(parse).transpose()
}

impl CallProfile {
    /// Parses fields that may be empty.
    pub fn parse(channel: &str, purpose: &str, technology: &str) -> Result<Self, InvalidField> {
        Ok(Self {
            channel: parse_optional(channel, |text| Channel::parse("channel", text))?,
            purpose: parse_optional(purpose, |text| Purpose::parse("purpose", text))?,
            technology: parse_optional(technology, |text| Technology::parse("technology", text))?,
        })
    }

    /// Takes each missing field from `defaults`.
    pub fn or(self, defaults: Self) -> Self {
        Self {
            channel: self.channel.or(defaults.channel),
            purpose: self.purpose.or(defaults.purpose),
            technology: self.technology.or(defaults.technology),
        }
    }

    /// The names of the channel, purpose and technology; empty if missing.
    pub fn names(self) -> [&'static str; 3] {
        [
            self.channel.map_or("", Channel::as_str),
            self.purpose.map_or("", Purpose::as_str),
            self.technology.map_or("", Technology::as_str),
        ]
    }
}

impl Technology {
    /// Returns the technology that the law treats this one as.
    pub fn legal_category(self) -> Self {
        if self == Self::AiVoice { Self::Prerecorded } else { self }
    }
}
