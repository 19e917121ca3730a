//! Generates a keyed server with random methods, and the function `vaults`, which calls its keys in atomic
//! blocks and outside them.

use super::Generator;
use super::ty::Ty;

impl Generator {
    pub fn has_vaults(&self) -> bool {
        self.seed % 3 == 1
    }

    pub fn vault_class(&mut self) {
        if !self.has_vaults() {
            return;
        }
        let (name, thing) = (format!("vault_{}", self.seed), self.name_of(&Ty::Class(0)));
        let mut fields = vec![
            ("total".to_owned(), Ty::Int),
            ("kept".to_owned(), Ty::Class(0)),
        ];
        for _ in 0..2 + self.random.below(2) {
            fields.push((self.fresh("s"), self.any()));
        }
        self.open(&format!("server class {name}"));
        self.line("public:");
        self.line(&format!(
            "{name} (int start) {{ total = start + length (my_key ()); }}"
        ));
        let outer = self.scope.len();
        self.enter(&fields);
        self.open("int add (int by)");
        self.line("total += by;");
        self.line("if (kept != null) kept->tag += 1;");
        self.own_statements("by", &Ty::Int);
        let modulus = self.random.between(4, 9);
        self.line(&format!(
            "if (total % {modulus} == 1) throw new failure (total);"
        ));
        self.line("return total;");
        self.close();
        self.open(&format!("{thing} keep ({thing} given)"));
        self.line(&format!("{thing} former = kept;"));
        self.line("kept = given;");
        self.own_statements("given", &Ty::Class(0));
        self.line("return former;");
        self.close();
        self.line("int get () const { return total; }");
        self.server_show(&fields);
        self.private_fields(&fields);
        self.scope.truncate(outer);
        self.close();
    }

    pub fn vault_calls(&mut self) {
        if !self.has_vaults() {
            return;
        }
        let (name, thing) = (format!("vault_{}", self.seed), self.name_of(&Ty::Class(0)));
        let servers = format!("keyed<{name}> all, {name} single");
        self.open(&format!(
            "atomic int exchange ({servers}, {thing} given, int sum)"
        ));
        self.line("list<int> seen;");
        self.block_body(2);
        let vault = self.vault();
        self.line(&format!("return {vault}->add (sum % 5);"));
        self.close();

        self.open("void vaults ()");
        let (partitions, made) = (self.random.between(1, 4), self.new_object_of(&Ty::Class(0)));
        self.line(&format!(
            "keyed<{name}> all = server {name} (1) partitions ({partitions}) tolerance (1) model crash;"
        ));
        self.line(&format!(
            "{name} single = server {name} (2) tolerance (1) model crash;"
        ));
        self.line(&format!("{thing} given;"));
        self.line(&format!(
            "try {{ given = {made}; }} catch (exception x) {{ }}"
        ));
        self.line("int sum = 0;");
        self.line("list<int> seen;");
        for _ in 0..5 + self.random.below(5) {
            self.open("try");
            match self.random.below(8) {
                0 => self.block_body(0),
                1 => {
                    let key = self.key_name();
                    self.line(&format!("delete all[{key}];"));
                }
                2 | 3 => self.line("sum = exchange (all, single, given, sum);"),
                _ => {
                    self.open("for (int round = 0; round < 2; round++) atomic");
                    self.block_body(2);
                    let jump = *self.random.of(&["break", "continue"]);
                    self.line(&format!("if (sum % 3 == 0) {jump};"));
                    self.block_body(1);
                    self.close();
                }
            }
            self.close();
            self.line("catch (exception x) { println (\"{}\", kind_of (x)); }");
            self.line("println (\"{} {} {}\", sum, seen, single->show ());");
            self.line("for (string key : all.keys (\"\", 9)) println (\"  {} {}\", key, all[key]->show ());");
        }
        self.close();
    }

    fn key_name(&mut self) -> &'static str {
        let keys = ["\"a\"", "\"bc\"", "\"grün\"", "to_string (sum % 2)"];
        keys[self.random.below(keys.len())]
    }

    fn vault(&mut self) -> String {
        match self.random.percent(20) {
            true => "single".to_owned(),
            false => format!("all[{}]", self.key_name()),
        }
    }

    /// Writes calls whose replies are ignored, used or caught.
    fn block_body(&mut self, depth: usize) {
        for _ in 0..1 + self.random.below(3) {
            let (vault, key, by) = (self.vault(), self.key_name(), self.random.between(-3, 6));
            let line = match self.random.below(if depth == 0 { 9 } else { 11 }) {
                0 | 1 => format!("{vault}->add ({by});"),
                2 => format!("sum += {vault}->add ({by}) % 10;"),
                3 => format!("seen.append ({vault}->get ());"),
                4 => format!(
                    "try {{ {vault}->add ({by}); }} catch (failure x) {{ seen.append (x->code); }}"
                ),
                5 => format!("{vault}->keep (given);"),
                6 => format!("sum += length (tag_of ({vault}->keep (given)));"),
                7 => format!("if (all.contains ({key})) sum++;"),
                8 => "if (sum % 4 == 1) throw new worse (sum);".to_owned(),
                9 => {
                    self.open(&format!("if ({vault}->get () % 2 == 0)"));
                    self.block_body(depth - 1);
                    "}".to_owned()
                }
                _ => {
                    self.open("try");
                    self.block_body(depth - 1);
                    "} catch (exception x) { sum += 3; }".to_owned()
                }
            };
            self.indent -= usize::from(line.starts_with('}'));
            self.line(&line);
        }
    }
}
