//! Ties each request to the type of its reply, on both sides.
//!
//! The library sends a structure, whose [`TypedRequest`] names that type. The simulator gets the variant
//! of an enum with the same name. Only its [`ReplyTo`] can make a [`Reply`], and only from that type.

use core::marker::PhantomData;

use super::alloc::boxed::Box;
use super::alloc::vec::Vec;
use super::encoding::{append_fields, find_fields};
use super::{Errno, Field, News, REPLY};

/// Stands in the place of an error.
const SUCCESS: u16 = 0;

pub(crate) trait TypedRequest: Into<Self::Group> {
    /// The enum that has this request.
    type Group;
    type Reply: Field;
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ReplyTo<T>(pub(super) PhantomData<T>);

/// The value with which a request has succeeded.
pub(crate) struct Reply(Box<dyn Field>);

impl<T: Field + 'static> ReplyTo<T> {
    pub(crate) fn with(self, value: T) -> Reply {
        Reply(Box::new(value))
    }
}

impl ReplyTo<()> {
    pub(crate) fn done(self) -> Reply {
        self.with(())
    }
}

impl<T> Field for ReplyTo<T> {
    fn write(&self, _: &mut Vec<u8>) {}

    fn read(_: &mut &[u8]) -> Option<Self> {
        Some(ReplyTo(PhantomData))
    }
}

/// Declares an enum of requests, and a structure for each of them.
macro_rules! declare_requests {
    (enum $Group:ident {
        $($(#[$doc:meta])* $Name:ident { $($field:ident: $type:ty),* } -> $Reply:ty,)*
    }) => {
        declare_enum! {
            enum $Group { $($Name { $($field: $type,)* reply: ReplyTo<$Reply> },)* }
        }

        $(
            $(#[$doc])*
            pub(crate) struct $Name { $(pub(crate) $field: $type,)* }

            impl TypedRequest for $Name {
                type Group = $Group;
                type Reply = $Reply;
            }

            impl From<$Name> for $Group {
                fn from($Name { $($field),* }: $Name) -> Self {
                    $Group::$Name { $($field,)* reply: ReplyTo(core::marker::PhantomData) }
                }
            }
        )*
    };
}
pub(super) use declare_requests;

pub(crate) fn append_reply(news: &News, result: &Result<Reply, Errno>, lines: &mut Vec<u8>) {
    match result {
        Ok(Reply(value)) => append_fields(REPLY, &[news, &SUCCESS, &**value], lines),
        Err(Errno(error)) => append_fields(REPLY, &[news, error], lines),
    }
}

/// Returns `None` unless `line` is a whole reply to a request of the type `R`.
pub(crate) fn parse_reply<R: TypedRequest>(line: &[u8]) -> Option<(News, Result<R::Reply, Errno>)> {
    let mut fields = find_fields(REPLY, line)?;

    let news = News::read(&mut fields)?;
    let result = match u16::read(&mut fields)? {
        SUCCESS => Ok(R::Reply::read(&mut fields)?),
        error => Err(Errno(error)),
    };
    fields.is_empty().then_some((news, result))
}

#[cfg(test)]
mod tests {
    use super::super::{DiskSpace, FileRequest, requests};
    use super::*;

    fn write_line(result: &Result<Reply, Errno>) -> Vec<u8> {
        let news = News {
            ended_syncs: 7,
            ..News::default()
        };

        let mut line = Vec::new();
        append_reply(&news, result, &mut line);
        line.pop();
        line
    }

    #[test]
    fn reply_has_the_news_and_a_value_or_an_error() {
        let FileRequest::MeasureSpace { reply } = FileRequest::from(requests::MeasureSpace {})
        else {
            panic!("the variant has the name of the structure");
        };
        let space = DiskSpace {
            total_bytes: 2,
            free_bytes: 1,
        };

        for sent in [Ok(space), Err(Errno::IO)] {
            let line = write_line(&sent.map(|space| reply.clone().with(space)));
            let (news, result) = parse_reply::<requests::MeasureSpace>(&line).unwrap();
            assert_eq!((news.ended_syncs, result), (7, sent));
        }

        let line = write_line(&Ok(reply.with(space)));
        assert_eq!(parse_reply::<requests::BeginSync>(&line), None);
    }
}
