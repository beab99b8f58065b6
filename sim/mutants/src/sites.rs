//! Finds the places in one source file that can be mutated, and inserts a run-time switch at each.
//!
//! A switch is evaluated only where the mutant would change the execution: after the condition has turned out true, if
//! the compared values are equal, or just before the statement. A run that evaluates no switch of a mutant is therefore the same with that mutant.

use std::cmp::Reverse;
use std::mem::discriminant;
use std::ops::Range;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{
    Arm, Attribute, BinOp, Block, Expr, ExprBinary, ExprIf, ExprMatch, ImplItemFn, Item, ItemFn,
    Pat, Signature, Stmt, UnOp,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Mutation {
    /// The condition of an `if` or of a match arm is never true.
    NeverTrue,
    /// A call or an assignment that stands as a statement is skipped.
    Skip,
    /// A comparison gives the other result for equal values. The ranges are those of its operands.
    Boundary([Range<usize>; 2]),
    /// An operand of `&&` is always true.
    DropAnd,
    /// An operand of `||` is always false.
    DropOr,
    /// A sum lacks its `+ 1`. The range is that of the literal.
    DropIncrement(Range<usize>),
}

/// An expression or a statement that can be mutated.
#[derive(Clone, Debug)]
pub(crate) struct MutationSite {
    pub(crate) mutation: Mutation,
    pub(crate) function: String,
    /// Line on which the code begins, counted from 1.
    pub(crate) line: usize,
    /// Position of the code in the file.
    pub(crate) bytes: Range<usize>,
    /// Whether the code is a condition with a top-level `||`, which binds less tightly than the switch's `&&`.
    needs_parentheses: bool,
}

/// Returns the mutation sites in `source`, in the order of their position.
///
/// Tests, planted bugs, `const` functions, log statements and code that only the real build has are left out.
pub(crate) fn find(source: &str) -> syn::Result<Vec<MutationSite>> {
    let mut finder = SiteFinder::default();
    finder.visit_file(&syn::parse_file(source)?);
    finder.sites.sort_by_key(|site| site.bytes.start);
    Ok(finder.sites)
}

/// Returns `source` with a switch at each of `sites`, which are paired with their mutants' numbers. Every line keeps
/// its number.
pub(crate) fn insert_switches(source: &str, sites: &[(usize, &MutationSite)]) -> String {
    // At one position, wrappers end from the inside outwards, and then begin from the outside inwards.
    let mut insertions = Vec::new();
    for (number, site) in sites {
        for (bytes, before, after) in wrappers(*number, site) {
            insertions.push((bytes.start, Some(Reverse(bytes.len())), 0, before));
            insertions.push((bytes.end, None, bytes.len(), after));
        }
    }
    insertions.sort();
    let (mut result, mut copied) = (String::new(), 0);
    for (position, _, _, text) in insertions {
        result.push_str(&source[copied..position]);
        result.push_str(&text);
        copied = position;
    }
    result + &source[copied..]
}

/// Returns the pieces of code that the switch of `site` encloses, each with the text before and after it.
fn wrappers(number: usize, site: &MutationSite) -> Vec<(Range<usize>, String, String)> {
    let is_active = format!("crate::mutant::is_active({number})");
    let wrap = |bytes: &Range<usize>, before: &str, after: &str| {
        (bytes.clone(), before.to_owned(), after.to_owned())
    };
    let whole = |before: &str, after: &str| vec![wrap(&site.bytes, before, after)];
    match &site.mutation {
        Mutation::Skip => whole(&format!("if !{is_active} {{ "), " }"),
        Mutation::NeverTrue if site.needs_parentheses => whole("(", &format!(") && !{is_active}")),
        Mutation::NeverTrue => whole("", &format!(" && !{is_active}")),
        Mutation::DropAnd => whole("(", &format!(" || {is_active})")),
        Mutation::DropOr => whole("(", &format!(" && !{is_active})")),
        Mutation::DropIncrement(one) => vec![wrap(
            one,
            &format!("(if {is_active} {{ 0 }} else {{ "),
            " })",
        )],
        Mutation::Boundary([left, right]) => vec![
            wrap(left, &format!("crate::mutant::Boundary({number}, &("), "))"),
            wrap(right, "&(", ")"),
        ],
    }
}

#[derive(Default)]
struct SiteFinder {
    /// Name of the function that is being visited. Code outside a function is constant, and cannot call a switch.
    function: Option<String>,
    sites: Vec<MutationSite>,
}

impl SiteFinder {
    fn add(&mut self, mutation: Mutation, code: &impl Spanned, needs_parentheses: bool) {
        if let Some(function) = self.function.clone() {
            let span = code.span();
            let (line, bytes) = (span.start().line, span.byte_range());
            self.sites.push(MutationSite {
                mutation,
                function,
                line,
                bytes,
                needs_parentheses,
            });
        }
    }

    fn add_condition(&mut self, condition: &Expr) {
        let has_or = matches!(condition, Expr::Binary(binary) if matches!(binary.op, BinOp::Or(_)));
        self.add(Mutation::NeverTrue, condition, has_or);
        self.visit_expr(condition);
    }

    /// Adds the operands of `&&` or `||`. Those of a longer chain are added when the chain's inner part is visited.
    fn add_operands(&mut self, expression: &ExprBinary, mutation: &Mutation) {
        for operand in [&*expression.left, &*expression.right] {
            let is_chain = matches!(operand, Expr::Binary(inner) if discriminant(&inner.op) == discriminant(&expression.op));
            // A `let` binds names that the rest needs.
            let is_fixed = matches!(operand, Expr::Let(_))
                || matches!(operand, Expr::Macro(call) if call.mac.path.is_ident("cfg"))
                || value_without_planted_bugs(operand).is_some();
            if !is_chain && !is_fixed {
                self.add(mutation.clone(), operand, false);
            }
        }
    }

    fn visit_function(&mut self, attributes: &[Attribute], signature: &Signature, body: &Block) {
        let name = signature.ident.to_string();
        if signature.constness.is_none() && !name.starts_with("planted") && is_simulated(attributes)
        {
            let outer = self.function.replace(name);
            self.visit_block(body);
            self.function = outer;
        }
    }
}

impl<'ast> Visit<'ast> for SiteFinder {
    fn visit_item(&mut self, item: &'ast Item) {
        match item {
            Item::Mod(module) if !is_simulated(&module.attrs) => {}
            Item::Impl(block) if !is_simulated(&block.attrs) => {}
            Item::Const(_) | Item::Static(_) => {}
            _ => visit::visit_item(self, item),
        }
    }

    fn visit_item_fn(&mut self, function: &'ast ItemFn) {
        self.visit_function(&function.attrs, &function.sig, &function.block);
    }

    fn visit_impl_item_fn(&mut self, function: &'ast ImplItemFn) {
        self.visit_function(&function.attrs, &function.sig, &function.block);
    }

    fn visit_expr_if(&mut self, expression: &'ast ExprIf) {
        let constant = value_without_planted_bugs(&expression.cond);
        let alternative = expression.else_branch.as_ref().map(|(_, branch)| branch);
        let only_logs =
            alternative.is_none() && expression.then_branch.stmts.iter().all(is_log_statement);
        if constant != Some(false) && !only_logs {
            self.add_condition(&expression.cond);
            self.visit_block(&expression.then_branch);
        }
        if let Some(alternative) = alternative.filter(|_| constant != Some(true)) {
            self.visit_expr(alternative);
        }
    }

    fn visit_expr_match(&mut self, expression: &'ast ExprMatch) {
        let constant = value_without_planted_bugs(&expression.expr);
        self.visit_expr(&expression.expr);
        for arm in &expression.arms {
            let pattern = boolean_pattern(arm);
            if constant
                .zip(pattern)
                .is_none_or(|(value, pattern)| value == pattern)
            {
                self.visit_arm(arm);
            }
        }
    }

    fn visit_arm(&mut self, arm: &'ast Arm) {
        if let syn::Pat::Guard(syn::PatGuard { guard, .. }) = &arm.pat {
            if value_without_planted_bugs(guard) == Some(false) {
                return;
            }
            self.add_condition(guard);
        }
        self.visit_expr(&arm.body);
    }

    fn visit_expr(&mut self, expression: &'ast Expr) {
        match expression {
            Expr::Binary(_) if value_without_planted_bugs(expression).is_some() => {}
            // Constants cannot call a switch.
            Expr::Const(_) => {}
            Expr::Repeat(array) => self.visit_expr(&array.expr),
            _ => visit::visit_expr(self, expression),
        }
    }

    fn visit_type(&mut self, _: &'ast syn::Type) {}

    fn visit_expr_binary(&mut self, expression: &'ast ExprBinary) {
        let [left, right] =
            [&expression.left, &expression.right].map(|operand| operand.span().byte_range());
        let is_one = matches!(&*expression.right, Expr::Lit(syn::ExprLit { lit: syn::Lit::Int(number), .. }) if number.base10_digits() == "1");
        match expression.op {
            BinOp::Lt(_) | BinOp::Le(_) | BinOp::Gt(_) | BinOp::Ge(_) => {
                self.add(Mutation::Boundary([left, right]), expression, false)
            }
            BinOp::And(_) => self.add_operands(expression, &Mutation::DropAnd),
            BinOp::Or(_) => self.add_operands(expression, &Mutation::DropOr),
            BinOp::Add(_) if is_one => self.add(Mutation::DropIncrement(right), expression, false),
            _ => {}
        }
        visit::visit_expr_binary(self, expression);
    }

    fn visit_stmt(&mut self, statement: &'ast Stmt) {
        if matches!(statement, Stmt::Expr(expression, Some(_)) if is_call_or_assignment(expression))
        {
            self.add(Mutation::Skip, statement, false);
        }
        visit::visit_stmt(self, statement);
    }
}

/// Whether the simulator's build of the server contains the item with these attributes.
fn is_simulated(attributes: &[Attribute]) -> bool {
    let conditions = attributes.iter().filter(|each| each.path().is_ident("cfg"));
    let mut conditions = conditions.filter_map(|each| each.meta.require_list().ok());
    conditions.all(|condition| condition.tokens.to_string() == "simulated")
}

/// Returns the value of a condition if it is constant while no planted bug is switched on.
fn value_without_planted_bugs(condition: &Expr) -> Option<bool> {
    match condition {
        _ if is_planted(condition) => Some(false),
        Expr::Paren(inner) => value_without_planted_bugs(&inner.expr),
        Expr::Unary(unary) if matches!(unary.op, UnOp::Not(_)) => {
            value_without_planted_bugs(&unary.expr).map(|value| !value)
        }
        Expr::Binary(binary) => {
            let deciding = match binary.op {
                BinOp::And(_) => false,
                BinOp::Or(_) => true,
                _ => return None,
            };
            let operands =
                [&binary.left, &binary.right].map(|each| value_without_planted_bugs(each));
            if operands.contains(&Some(deciding)) {
                Some(deciding)
            } else {
                operands[0].and(operands[1])
            }
        }
        _ => None,
    }
}

/// Whether `expression` calls a function that exists only for planted bugs, as its name shows.
fn is_planted(expression: &Expr) -> bool {
    let Expr::Call(call) = expression else {
        return false;
    };
    matches!(&*call.func, Expr::Path(it) if it.path.get_ident().is_some_and(|name| name.to_string().starts_with("planted")))
}

fn boolean_pattern(arm: &Arm) -> Option<bool> {
    match &arm.pat {
        Pat::Lit(syn::ExprLit {
            lit: syn::Lit::Bool(literal),
            ..
        }) => Some(literal.value),
        _ => None,
    }
}

fn is_named(expression: &Expr, name: &str) -> bool {
    matches!(expression, Expr::Path(path) if path.path.segments.last().is_some_and(|last| last.ident == name))
}

fn is_log_statement(statement: &Stmt) -> bool {
    let (Stmt::Macro(syn::StmtMacro { mac, .. })
    | Stmt::Expr(Expr::Macro(syn::ExprMacro { mac, .. }), _)) = statement
    else {
        return false;
    };
    let name = mac.path.segments.last().map(|last| last.ident.to_string());
    name.is_some_and(|name| ["trace", "debug", "info", "warn", "error"].contains(&name.as_str()))
}

fn is_call_or_assignment(expression: &Expr) -> bool {
    match expression {
        // A skipped `drop` keeps a lock guard alive across an `await`, which does not compile.
        Expr::Call(call) => !is_named(&call.func, "drop"),
        Expr::MethodCall(_) | Expr::Assign(_) => true,
        Expr::Binary(binary) => matches!(
            binary.op,
            BinOp::AddAssign(_)
                | BinOp::SubAssign(_)
                | BinOp::MulAssign(_)
                | BinOp::BitOrAssign(_)
                | BinOp::BitAndAssign(_)
                | BinOp::BitXorAssign(_)
        ),
        Expr::Try(inner) => is_call_or_assignment(&inner.expr),
        Expr::Await(_) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mutated(source: &str) -> String {
        let sites = find(source).unwrap();
        let numbered: Vec<_> = sites.iter().enumerate().collect();
        let result = insert_switches(source, &numbered);
        syn::parse_file(&result).unwrap();
        let result = result.replace("!crate::mutant::is_active", "off");
        result
            .replace("crate::mutant::is_active", "on")
            .replace("crate::mutant::", "")
    }

    #[test]
    fn switch_is_the_last_operand_of_a_condition() {
        assert_eq!(
            mutated(
                "fn f() { if a || b { 1 } else if let Some(é) = c { 2 } else { match d { 3 if e => 4, _ => 5 } } }"
            ),
            "fn f() { if ((a && off(1)) || (b && off(2))) && off(0) { 1 } else if let Some(é) = c && off(3) { 2 } else { match d { 3 if e && off(4) => 4, _ => 5 } } }"
        );
    }

    #[test]
    fn comparisons_operands_and_increments_have_nested_switches() {
        assert_eq!(
            mutated("fn f() -> bool { a < b + 1 && c && d }"),
            "fn f() -> bool { (Boundary(1, &(a)) < &(b + (if on(2) { 0 } else { 1 })) || on(0)) && (c || on(3)) && (d || on(4)) }"
        );
    }

    #[test]
    fn calls_and_assignments_are_skipped_but_bindings_are_not() {
        assert_eq!(
            mutated("fn f() { let x = a();\nx.b(|| { n += 1; })?;c().await;\ndrop(x); d() }"),
            "fn f() { let x = a();\nif off(0) { x.b(|| { if off(1) { n += 1; } })?; }if off(2) { c().await; }\ndrop(x); d() }"
        );
    }

    #[test]
    fn code_that_a_correct_simulated_server_does_not_run_has_no_mutants() {
        for source in [
            "fn f() { if a && planted(B) { b(); } }",
            "fn f() { match a { 1 if planted(B) => { b(); } _ => {} } }",
            "fn f() { match planted(B) { true => { b(); } false => {} } }",
            "fn f() { if a { tracing::warn!(\"a\"); } }",
            "fn f() { if planted_check(a) { b(); } }",
            "fn f() { let a: [u8; N + 1] = [0; N + 1]; let b = c < d && planted(B); }",
            "fn planted_f() { a(); } const fn g() { a(); }",
            "#[cfg(test)] mod tests { fn f() { a(); } } #[cfg(not(simulated))] fn g() { a(); }",
        ] {
            assert_eq!(mutated(source), source);
        }
    }

    #[test]
    fn correct_alternative_to_a_planted_bug_has_mutants() {
        assert_eq!(
            mutated(
                "fn f() { if planted(B) { a(); } else { b(); } if c && !planted(B) { return; } }"
            ),
            "fn f() { if planted(B) { a(); } else { if off(0) { b(); } } if (c || on(2)) && !planted(B) && off(1) { return; } }"
        );
    }
}
