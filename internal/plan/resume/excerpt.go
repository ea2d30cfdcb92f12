package resume

// Lengths in characters: of an excerpt, and of its part before the first difference.
const (
	maxExcerpt     = 200
	excerptContext = 60
)

// Excerpt shortens a value to the part around its first difference from another.
func Excerpt(value, other string) string {
	text := []rune(value)
	from := max(FirstDifference(text, []rune(other))-excerptContext, 0)
	to := min(from+maxExcerpt, len(text))
	part := string(text[from:to])
	if from > 0 {
		part = "…" + part
	}
	if to < len(text) {
		part += "…"
	}
	return part
}

// FirstDifference is the length of the common prefix.
func FirstDifference(a, b []rune) (i int) {
	for i < min(len(a), len(b)) && a[i] == b[i] {
		i++
	}
	return i
}
