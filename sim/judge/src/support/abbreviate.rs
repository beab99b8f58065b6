//! Shortens and escapes messages that quote input.

/// Maximum length of a word, in characters. Paths are words too.
const WORD_CHARS_MAX: usize = 240;

/// Maximum length of a line, in characters. A list of all valid names must fit.
const LINE_CHARS_MAX: usize = 1_200;

/// Number of characters of a quoted source line that are shown on each side of an error.
const CONTEXT_CHARS: usize = 60;

/// Returns `message` without the middle of its very long words and lines. Of a source line that is quoted above a line
/// of `^` marks, as in TOML's errors, only the part around the first mark is kept. Control characters are escaped.
pub fn abbreviated(message: &str) -> String {
    let mut lines = Vec::from_iter(message.split('\n').map(str::to_owned));
    for at in 1..lines.len() {
        if let Some((source, marks)) = around_mark(&lines[at - 1], &lines[at]) {
            (lines[at - 1], lines[at]) = (source, marks);
        }
    }
    Vec::from_iter(lines.iter().map(|line| one_line(line))).join("\n")
}

/// Like [`abbreviated`], for a text whose line breaks can come only from its input, and are escaped too.
pub fn one_line(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        let sets_direction = matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        match character.is_control() && character != '\t' || sets_direction {
            true => escaped.extend(character.escape_debug()),
            false => escaped.push(character),
        }
    }
    let words = escaped.split(' ');
    let words = words.map(|word| without_middle(word, WORD_CHARS_MAX));
    without_middle(&Vec::from_iter(words).join(" "), LINE_CHARS_MAX)
}

fn around_mark(source: &str, marks: &str) -> Option<(String, String)> {
    let (number, source) = source.split_once(" | ")?;
    let (margin, marks) = marks.split_once(" | ")?;
    let column = marks.find('^').filter(|_| margin.trim().is_empty())?;
    let (start, length) = (column.saturating_sub(CONTEXT_CHARS), source.chars().count());
    let part = |text: &str| String::from_iter(text.chars().skip(start).take(2 * CONTEXT_CHARS));
    let (before, indent) = if start > 0 { ("…", " ") } else { ("", "") };
    let after = if length > start + 2 * CONTEXT_CHARS {
        "…"
    } else {
        ""
    };
    (length > 2 * CONTEXT_CHARS).then(|| {
        (
            format!("{number} | {before}{}{after}", part(source)),
            format!("{margin} | {indent}{}", part(marks)),
        )
    })
}

/// Returns `text`, or only its first and last `limit / 4` characters if it has more than `limit`.
fn without_middle(text: &str, limit: usize) -> String {
    let (length, kept) = (text.chars().count(), limit / 4);
    if length <= limit {
        return text.to_owned();
    }
    let (head, tail) = (text.chars().take(kept), text.chars().skip(length - kept));
    head.chain(['…']).chain(tail).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_source_line_is_cut_around_the_error() {
        let text = format!("a = [{}oops, {}]", "1, ".repeat(500), "2, ".repeat(500));
        let error = toml::from_str::<toml::Table>(&text).unwrap_err();
        let message = abbreviated(&error.to_string());
        let [.., source, marks] = Vec::from_iter(message.lines().take(4))[..] else {
            panic!("{message}");
        };
        let column = |line: &str, sought| line.chars().position(|c| c == sought);
        assert_eq!(column(source, 'o'), column(marks, '^'), "{message}");
        assert!(message.len() < 400, "{message}");
    }

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(one_line("a\x1b[31m\nok"), r"a\u{1b}[31m\nok");
        assert_eq!(abbreviated("a\x1b\nb"), "a\\u{1b}\nb");
    }

    #[test]
    fn only_long_words_and_lines_are_shortened() {
        let ordinary = "a.toml: line 3\n  |\n3 | x =  1\n  |     ^\n";
        assert_eq!(abbreviated(ordinary), ordinary);
        for filler in ["é", "é "] {
            let message = abbreviated(&format!("unknown `{}` here", filler.repeat(5_000)));
            assert!(message.starts_with("unknown `é") && message.ends_with("` here"));
            assert!(message.chars().count() < 700);
        }
    }
}
