//! The directory's decisions about the tokens of the HTTP gateway.

use super::invalid;
use super::members::check_name;
use super::{Change, Directory};
use cmsl_client::call::directory::{DirectoryReply, Token, TokenCall, TokenRights, Tokens};
use std::sync::Arc;

const TOKENS_MAX: usize = 1000;
/// Maximum total size of the patterns of a token.
const PATTERNS_BYTES_MAX: usize = 2048;

type Decided = Result<(DirectoryReply, Change), DirectoryReply>;

impl Directory {
    pub(super) fn decide_token(&self, call: &TokenCall) -> Decided {
        let tokens = &self.live.tokens;
        let token = match call {
            TokenCall::List => {
                let reply = DirectoryReply::Tokens(Arc::clone(tokens));
                return Ok((reply, Change::default()));
            }
            TokenCall::Add(new) => self.with_secret(new)?,
            TokenCall::Retire(name) => match tokens.named(name) {
                Some(token) => Token {
                    previous: None,
                    ..Token::clone(token)
                },
                None => return invalid(format!("there is no token named {name}")),
            },
        };
        Ok(self.replace_token(&token.name.clone(), Some(token)))
    }

    /// Returns the token that results from a new secret.
    fn with_secret(&self, new: &Token) -> Result<Token, DirectoryReply> {
        let (tokens, name, members) = (&self.live.tokens, &new.name, self.members());
        let old = tokens.named(name);
        check_name(name, &members)?;
        let patterns = match (&*new.rights.patterns, old) {
            ([], Some(old)) => &old.rights.patterns,
            ([], None) => return invalid("a new token needs --allow PATTERN".to_owned()),
            _ => &new.rights.patterns,
        };
        if patterns.iter().map(String::len).sum::<usize>() > PATTERNS_BYTES_MAX {
            return invalid(format!(
                "the patterns of a token may have {PATTERNS_BYTES_MAX} bytes in all"
            ));
        }
        let (digest, previous) = match (old, tokens.with_digest(&new.digest)) {
            (_, Some(holder)) if holder.name == *name => (holder.digest, holder.previous),
            (_, Some(holder)) => return invalid(format!("token {} has this secret", holder.name)),
            (Some(old), None) if old.previous.is_none() => (new.digest, Some(old.digest)),
            (Some(_), None) => {
                return invalid(format!(
                    "token {name} has two secrets; run `token {name} --retire` first"
                ));
            }
            (None, None) if members.named(name).is_some() => {
                return invalid(format!("a host named {name} already exists"));
            }
            (None, None) if tokens.all().len() >= TOKENS_MAX => {
                return invalid(format!("a cluster can have {TOKENS_MAX} tokens"));
            }
            (None, None) => (new.digest, None),
        };
        let keeps_rights = new.rights.patterns.is_empty();
        let was_read_only = old.is_some_and(|it| it.rights.is_read_only);
        Ok(Token {
            name: name.clone(),
            rights: TokenRights {
                patterns: patterns.clone(),
                is_read_only: new.rights.is_read_only || (keeps_rights && was_read_only),
            },
            digest,
            previous,
        })
    }

    /// Replaces, adds or removes the token with this name.
    pub(super) fn replace_token(&self, name: &str, new: Option<Token>) -> (DirectoryReply, Change) {
        let old = &self.live.tokens;
        let others = old.all().iter().filter(|it| it.name != name).cloned();
        let all = others.chain(new.map(Arc::new)).collect();
        let change = Change {
            tokens: Some(Arc::new(Tokens::new(old.revision + 1, all))),
            ..Change::default()
        };
        (DirectoryReply::Done, change)
    }
}
