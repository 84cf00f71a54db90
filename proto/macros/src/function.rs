//! Turns an `async fn` into a function that returns a boxed future.

use proc_macro2::Span;
use quote::{format_ident, quote};
use syn::visit_mut::VisitMut;
use syn::{
    Block, Error, FnArg, Lifetime, Pat, Receiver, ReceiverKind, ReturnType, Signature, Type, TypeReference, parse_quote,
};

pub(crate) fn box_future(signature: &mut Signature, body: &mut Block) -> syn::Result<()> {
    if signature.asyncness.is_none() {
        return Err(Error::new_spanned(&signature.ident, "#[boxed] needs an async fn"));
    }
    let lifetime = future_lifetime(signature)?;
    let captures = capture_arguments(signature);
    let output = box_output(signature, &lifetime);
    let statements = &body.stmts;
    body.stmts = parse_quote! {
        ::std::boxed::Box::pin(async move {
            // An async block cannot declare its type, which `return` and `?` need for their coercions.
            if let ::core::option::Option::Some(output) = ::core::option::Option::None::<#output> {
                return output;
            }
            #(#captures)*
            #(#statements)*
        })
    };
    Ok(())
}

/// Replaces `async` by a return type, and returns the output of the future.
pub(crate) fn box_output(signature: &mut Signature, lifetime: &Lifetime) -> Type {
    let output = match &signature.output {
        ReturnType::Default => parse_quote!(()),
        ReturnType::Type(_, output) => (**output).clone(),
    };
    signature.asyncness = None;
    signature.output = parse_quote! {
        -> ::core::pin::Pin<::std::boxed::Box<dyn ::core::future::Future<Output = #output> + Send + #lifetime>>
    };
    output
}

/// Gives all borrowed arguments one lifetime, and returns it.
fn future_lifetime(signature: &mut Signature) -> syn::Result<Lifetime> {
    let declared = signature.generics.lifetimes().next().map(|parameter| parameter.lifetime.clone());
    if signature.generics.params.len() > usize::from(declared.is_some()) {
        return Err(Error::new_spanned(&signature.generics, "#[boxed] allows one lifetime and no type parameters"));
    }
    let mut borrows = Borrows { lifetime: declared };
    signature.inputs.iter_mut().for_each(|input| borrows.visit_fn_arg_mut(input));
    let Some(lifetime) = borrows.lifetime else { return Ok(parse_quote!('static)) };
    if signature.generics.params.is_empty() {
        signature.generics.params.push(parse_quote!(#lifetime));
    }
    Ok(lifetime)
}

/// Returns statements that move every argument into the future, which thus owns even those that it never uses.
fn capture_arguments(signature: &mut Signature) -> Vec<proc_macro2::TokenStream> {
    let capture = |(position, input): (usize, &mut FnArg)| match input {
        FnArg::Receiver(Receiver { self_token, .. }) => quote!(let _ = &#self_token;),
        FnArg::Typed(argument) => {
            let name = match &*argument.pat {
                Pat::Ident(pattern) => pattern.ident.clone(),
                _ => format_ident!("argument{position}", span = Span::mixed_site()),
            };
            let pattern = std::mem::replace(&mut *argument.pat, parse_quote!(#name));
            quote!(let _ = &#name; #[allow(clippy::redundant_locals)] let #pattern = #name;)
        }
    };
    signature.inputs.iter_mut().enumerate().map(capture).collect()
}

/// Names the outermost elided lifetimes of arguments. Those behind a reference implicitly outlive it, and stay elided
/// because they may be invariant.
struct Borrows {
    lifetime: Option<Lifetime>,
}

impl Borrows {
    fn lifetime(&mut self) -> Lifetime {
        self.lifetime.get_or_insert_with(|| parse_quote!('future)).clone()
    }
}

impl VisitMut for Borrows {
    fn visit_receiver_mut(&mut self, receiver: &mut Receiver) {
        match &mut receiver.kind {
            ReceiverKind::Reference(_, lifetime @ None, _) => *lifetime = Some(self.lifetime()),
            _ => syn::visit_mut::visit_receiver_mut(self, receiver),
        }
    }

    fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
        reference.lifetime.get_or_insert_with(|| self.lifetime());
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = self.lifetime();
        }
    }

    // The references in `Fn(&T)` belong to the callback's own calls.
    fn visit_parenthesized_generic_arguments_mut(&mut self, _: &mut syn::ParenthesizedGenericArguments) {}
}
