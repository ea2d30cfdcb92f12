package humanize

// Shorten keeps the first characters of a text. It marks a cut with an ellipsis, by which the redactor recognizes the
// start of a secret: use it instead of a precision such as %.60s.
func Shorten(text string, characters int) string {
	for i := range text {
		if characters == 0 {
			return text[:i] + "…"
		}
		characters--
	}
	return text
}
