//! Groups document names into folders for a listing. A folder is a name up to and including the first delimiter after
//! the listing's prefix.

/// How a listing groups names.
#[derive(Clone, Copy, Debug)]
pub struct Folders<'a> {
    /// What all listed names begin with.
    pub prefix: &'a str,
    /// Empty if names are not grouped.
    pub delimiter: &'a str,
}

impl Folders<'_> {
    /// The folder that contains a name; `None` if the name is listed by itself.
    #[must_use]
    pub fn of<'name>(&self, name: &'name str) -> Option<&'name str> {
        if self.delimiter.is_empty() {
            return None;
        }
        let at = name.strip_prefix(self.prefix)?.find(self.delimiter)?;
        Some(&name[..self.prefix.len() + at + self.delimiter.len()])
    }

    /// The position after which a listing continues once it has seen `name`: past the rest of that name's folder.
    #[must_use]
    pub fn resume_after(&self, name: &str) -> String {
        match self.of(name) {
            Some(folder) => format!("{folder}{}", char::MAX).max(name.to_owned()),
            None => name.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_ends_at_the_first_delimiter_after_the_prefix() {
        let folders = Folders { prefix: "2026/", delimiter: "/" };
        assert_eq!(folders.of("2026/01/a/o.xml"), Some("2026/01/"));
        assert_eq!(folders.of("2026/o.xml"), None);
        assert_eq!(folders.of("2025/01/o.xml"), None);
        assert_eq!(Folders { prefix: "é", delimiter: "--" }.of("éa--b--c"), Some("éa--"));
        assert_eq!(Folders { prefix: "", delimiter: "" }.of("a/b"), None);
    }

    #[test]
    fn a_listing_resumes_between_a_folder_and_the_next_name() {
        let after = Folders { prefix: "", delimiter: "/" }.resume_after("a/1.xml");
        assert!("a/日本.xml" < after.as_str() && after.as_str() < "a0");
    }
}
