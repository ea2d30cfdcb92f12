package topic

import "strings"

// Page is a module's documentation as it is shown: without a title, and with its first example at the top. An example
// that a sentence introduces with a colon stays with that sentence.
func Page(doc string) string {
	const opening, closing = "\n```hcl\n", "\n```\n"
	doc = strings.TrimSpace(doc)
	if title, rest, ok := strings.Cut(doc, "\n"); ok && strings.HasPrefix(title, "# ") {
		doc = strings.TrimSpace(rest)
	}
	before, rest, _ := strings.Cut("\n"+doc+"\n", opening)
	example, after, found := strings.Cut(rest, closing)
	before = strings.TrimSpace(before)
	if !found || before == "" || strings.HasSuffix(before, ":") {
		return doc
	}
	return strings.TrimSpace(opening + example + closing + "\n" + before + "\n\n" + strings.TrimSpace(after))
}
