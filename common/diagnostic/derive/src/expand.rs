//! Generates the impls. Each method is a `match` with one arm for each variant.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::{Attribute, Data, DeriveInput, Error, Expr, Fields, Ident, Member, Result};

use crate::Traits;
use crate::attribute::{self, Declaration, Mapping, Param, ReasonSource};

/// One variant's pattern, and its result in each method.
struct Arm {
    pattern: TokenStream,
    reason: TokenStream,
    kind: TokenStream,
    retry_after: TokenStream,
    invalid_field: TokenStream,
}

pub fn impls(input: &DeriveInput, traits: Traits) -> Result<TokenStream> {
    let arms = arms(input, traits)?;
    let body = |result: fn(&Arm) -> &TokenStream| {
        let patterns = arms.iter().map(|arm| &arm.pattern);
        let results = arms.iter().map(result);
        quote!(match self { #(#patterns => #results,)* })
    };
    let name = &input.ident;
    let (impl_generics, type_generics, where_clause) = input.generics.split_for_impl();
    let header = |path: TokenStream| {
        quote! {
            #[automatically_derived]
            #[allow(unused_variables)]
            impl #impl_generics #path for #name #type_generics #where_clause
        }
    };

    let diagnose = header(quote!(::dnc_diagnostic::Diagnose));
    let reason = body(|arm| &arm.reason);
    let mut impls = quote! {
        #diagnose {
            fn reason(&self) -> ::dnc_diagnostic::Reason { #reason }
        }
    };
    if traits == Traits::FailureAndDiagnose {
        let failure = header(quote!(::dnc_core::base::failure::Failure));
        let kind = body(|arm| &arm.kind);
        let retry_after = body(|arm| &arm.retry_after);
        let invalid_field = body(|arm| &arm.invalid_field);
        impls.extend(quote! {
            #failure {
                fn kind(&self) -> ::dnc_core::base::failure::FailureKind { #kind }
                fn retry_after(&self) -> Option<::std::time::Duration> { #retry_after }
                fn invalid_field(&self) -> Option<&::dnc_core::base::failure::InvalidField> { #invalid_field }
            }
        });
    }
    Ok(impls)
}

/// Reports the errors of all variants together.
fn arms(input: &DeriveInput, traits: Traits) -> Result<Vec<Arm>> {
    let variants = match &input.data {
        Data::Enum(data) => &data.variants,
        Data::Struct(data) => return Ok(vec![arm(quote!(Self), &input.ident, &input.attrs, &data.fields, traits)?]),
        Data::Union(_) => return Err(Error::new_spanned(&input.ident, "an error must be an enum or a struct")),
    };
    if let Some(misplaced) = input.attrs.iter().find(|attribute| attribute.path().is_ident("failure")) {
        return Err(Error::new_spanned(misplaced, "`#[failure(...)]` belongs on each variant, not on the enum"));
    }
    let mut arms = Vec::new();
    let mut errors: Option<Error> = None;
    for variant in variants {
        let name = &variant.ident;
        match (arm(quote!(Self::#name), name, &variant.attrs, &variant.fields, traits), &mut errors) {
            (Ok(arm), _) => arms.push(arm),
            (Err(error), Some(earlier)) => earlier.combine(error),
            (Err(error), None) => errors = Some(error),
        }
    }
    errors.map_or(Ok(arms), Err)
}

fn arm(path: TokenStream, name: &Ident, attributes: &[Attribute], fields: &Fields, traits: Traits) -> Result<Arm> {
    let bindings: Vec<Ident> = fields.members().map(binding).collect();
    let pattern = match fields {
        Fields::Named(_) => quote!(#path { #(#bindings),* }),
        Fields::Unnamed(_) => quote!(#path(#(#bindings),*)),
        Fields::Unit => path,
    };
    Ok(match attribute::parse(name, attributes, fields, traits)? {
        Declaration::Transparent => transparent_arm(pattern, &bindings[0]),
        Declaration::Explicit(mapping) => explicit_arm(pattern, &mapping),
    })
}

fn binding(member: Member) -> Ident {
    match member {
        Member::Named(name) => name,
        Member::Unnamed(position) => format_ident!("_{}", position.index),
    }
}

fn transparent_arm(pattern: TokenStream, wrapped: &Ident) -> Arm {
    Arm {
        pattern,
        reason: quote!(::dnc_diagnostic::Diagnose::reason(#wrapped)),
        kind: quote!(::dnc_core::base::failure::Failure::kind(#wrapped)),
        retry_after: quote!(::dnc_core::base::failure::Failure::retry_after(#wrapped)),
        invalid_field: quote!(::dnc_core::base::failure::Failure::invalid_field(#wrapped)),
    }
}

fn explicit_arm(pattern: TokenStream, mapping: &Mapping) -> Arm {
    let reason = match &mapping.reason {
        ReasonSource::Code { code, params } => {
            let params = params.iter().map(|Param { name, value }| quote!(#name = #value));
            quote!(::dnc_diagnostic::reason!(#code #(, #params)*))
        }
        ReasonSource::Wrapped(wrapped) => quote!(::dnc_diagnostic::Diagnose::reason(#wrapped)),
    };
    let kind = match &mapping.kind {
        Some(Expr::Path(kind)) if kind.path.get_ident().is_some() => {
            quote!(::dnc_core::base::failure::FailureKind::#kind)
        }
        expression => quote!(#expression),
    };
    let retry_after = match &mapping.retry_after {
        Some(wait) => quote!(Option::from(#wait)),
        None => quote!(None),
    };
    Arm { pattern, reason, kind, retry_after, invalid_field: quote!(None) }
}
