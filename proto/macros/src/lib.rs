//! Boxes futures without making the compiler repeat its proofs that they are `Send`.
//!
//! `async-trait` and similar crates give each borrowed argument a lifetime with a bound such as `'life0: 'async_trait`.
//! Under such a bound rustc bypasses its global cache of trait evaluations, so every function proves `Send` again for all
//! types that its future can reach. The functions generated here borrow their arguments for one lifetime, without bounds.

mod function;
mod trait_impl;

use proc_macro::TokenStream;
use quote::ToTokens;
use syn::{Error, Item, parse_macro_input};

/// Makes an `async fn` return a boxed future. Put it on functions that another crate awaits, and use it instead of
/// `#[async_trait]` on implementations of a trait that is declared with that attribute.
///
/// rustc generates the code of an unboxed future in every crate that awaits it, together with everything that it awaits
/// in turn. A boxed future is compiled once, where it is defined, and costs one allocation per call.
///
/// A function may declare one lifetime, which becomes that of its future. A trait must be implemented for a type of the
/// current crate.
#[proc_macro_attribute]
pub fn boxed(_: TokenStream, item: TokenStream) -> TokenStream {
    let expanded = match parse_macro_input!(item as Item) {
        Item::Fn(mut item) => function::box_future(&mut item.sig, &mut item.block).map(|()| item.into_token_stream()),
        Item::Impl(item) => trait_impl::expand(item),
        other => Err(Error::new_spanned(other, "#[boxed] applies to an async fn or a trait implementation")),
    };
    expanded.unwrap_or_else(Error::into_compile_error).into()
}
