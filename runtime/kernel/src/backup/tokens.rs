//! The gateway tokens in a backup. A restore drops them by default, because some may have been revoked since.

use cmsl_client::call::directory::Tokens;

/// The treatment of a backup's tokens in a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OldTokens {
    Drop,
    Keep,
}

impl OldTokens {
    /// Lists the tokens, each with the options of `kernel token` that give its rights.
    pub(super) fn remark(self, tokens: &Tokens) -> Option<String> {
        let mut text = String::from(match self {
            Self::Drop => {
                "warning: these gateway tokens were not restored; create them again with `kernel token`, or \
                 restore into an empty folder with --keep-tokens:"
            }
            Self::Keep => {
                "note: these gateway tokens are valid again, even if they were revoked after the backup:"
            }
        });
        for token in tokens.all() {
            text += &format!("\n  {}", token.name);
            text.extend(
                token
                    .rights
                    .patterns
                    .iter()
                    .map(|it| format!(" --allow '{it}'")),
            );
            text.extend(token.rights.is_read_only.then_some(" --read-only"));
        }
        (!tokens.all().is_empty()).then_some(text)
    }
}
