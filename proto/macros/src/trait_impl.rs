//! Implements a trait that is declared with `#[async_trait]`.
//!
//! Its methods have to repeat the trait's lifetime bounds. Each therefore only calls an inherent method, which has the
//! body and no bounds.

use crate::function::{box_future, box_output};
use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote};
use syn::visit_mut::{self, VisitMut};
use syn::{
    Error, FnArg, Ident, ImplItem, ImplItemFn, ItemImpl, Lifetime, Path, Receiver, ReceiverKind, TypePath,
    TypeReference, parse_quote,
};

pub(crate) fn expand(mut item: ItemImpl) -> syn::Result<TokenStream> {
    let Some((trait_path, _)) = &item.trait_ else {
        return Err(Error::new_spanned(&item.self_ty, "put #[boxed] on the methods of an inherent impl"));
    };
    let trait_name = &trait_path.segments.last().expect("a path has a segment").ident;
    let mut bodies = Vec::new();
    for member in &mut item.items {
        if let ImplItem::Fn(method) = member
            && method.sig.asyncness.is_some()
        {
            let mut body = method.clone();
            body.sig.ident = format_ident!("{}_{}", trait_name.to_string().to_lowercase(), method.sig.ident);
            AssociatedTypes(trait_path).visit_impl_item_fn_mut(&mut body);
            box_future(&mut body.sig, &mut body.block)?;
            delegate(method, &body.sig.ident);
            bodies.push(body);
        }
    }
    let (generics, _, bounds) = item.generics.split_for_impl();
    let implementor = &item.self_ty;
    Ok(quote! {
        #item
        impl #generics #implementor #bounds { #(#bodies)* }
    })
}

/// Gives `method` the signature that `#[async_trait]` declares, and makes it call `target`.
fn delegate(method: &mut ImplItemFn, target: &Ident) {
    let mut elided = ElidedLifetimes(Vec::new());
    let mut arguments = Vec::new();
    for (position, input) in method.sig.inputs.iter_mut().enumerate() {
        elided.visit_fn_arg_mut(input);
        arguments.push(match input {
            FnArg::Receiver(Receiver { self_token, .. }) => quote!(#self_token),
            FnArg::Typed(argument) => {
                let name = format_ident!("argument{position}");
                *argument.pat = parse_quote!(#name);
                quote!(#name)
            }
        });
    }
    let declared = method.sig.generics.lifetimes().map(|parameter| parameter.lifetime.clone());
    let lifetimes: Vec<Lifetime> = declared.chain(elided.0).collect();
    method.sig.generics = parse_quote!(<#(#lifetimes,)* 'future>);
    method.sig.generics.where_clause = Some(parse_quote!(where #(#lifetimes: 'future,)* Self: 'future));
    box_output(&mut method.sig, &parse_quote!('future));
    method.block = parse_quote!({ Self::#target(#(#arguments),*) });
}

/// Gives each elided lifetime a name of its own.
struct ElidedLifetimes(Vec<Lifetime>);

impl VisitMut for ElidedLifetimes {
    fn visit_receiver_mut(&mut self, receiver: &mut Receiver) {
        if let ReceiverKind::Reference(_, lifetime @ None, _) = &mut receiver.kind {
            *lifetime = Some(parse_quote!('_));
        }
        visit_mut::visit_receiver_mut(self, receiver);
    }

    fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
        reference.lifetime.get_or_insert_with(|| parse_quote!('_));
        visit_mut::visit_type_reference_mut(self, reference);
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = Lifetime::new(&format!("'life{}", self.0.len()), Span::call_site());
            self.0.push(lifetime.clone());
        }
    }
}

/// Qualifies `Self::Item` with the trait, without which an inherent method cannot name it.
struct AssociatedTypes<'a>(&'a Path);

impl VisitMut for AssociatedTypes<'_> {
    fn visit_type_path_mut(&mut self, named: &mut TypePath) {
        visit_mut::visit_type_path_mut(self, named);
        let segments = &named.path.segments;
        if segments.len() == 2 && segments[0].ident == "Self" {
            let trait_path = self.0;
            let name = &segments[1];
            *named = parse_quote!(<Self as #trait_path>::#name);
        }
    }
}
