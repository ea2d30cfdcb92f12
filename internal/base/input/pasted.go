package input

import "fmt"

// Pasted describes a character that web pages and word processors put in the place of a plain one.
type Pasted struct {
	Char rune
	Name string
	// Plain is the character that was meant. It is empty for a character that has no width.
	Plain string
}

// LookUpPasted reports whether r is such a character.
func LookUpPasted(r rune) (Pasted, bool) {
	switch r {
	case '\u00a0', '\u2007', '\u202f':
		return Pasted{r, "a no-break space", " "}, true
	case '\u2000', '\u2001', '\u2002', '\u2003', '\u2004', '\u2005', '\u2006', '\u2008', '\u2009', '\u200a', '\u205f', '\u3000':
		return Pasted{r, "a typographic space", " "}, true
	case '\u200b', '\u2060', '\ufeff':
		return Pasted{r, "a zero-width space", ""}, true
	case '\u200c', '\u200d', '\u200e', '\u200f':
		return Pasted{r, "a zero-width control character", ""}, true
	case '\u00ad':
		return Pasted{r, "a soft hyphen", ""}, true
	case '“', '”', '„', '‟', '«', '»', '″', '‘', '’', '‚', '‛':
		return Pasted{r, "a typographic quote", `"`}, true
	case '\u2010', '\u2011', '\u2012', '–', '—', '\u2015', '−':
		return Pasted{r, "a typographic dash", "-"}, true
	}
	return Pasted{}, false
}

// Invisible reports whether the character looks like a space, or like nothing.
func (p Pasted) Invisible() bool { return p.Plain == "" || p.Plain == " " }

// Explain names the character for the message of a syntax error, and says what to do.
func (p Pasted) Explain() string {
	remedy := fmt.Sprintf("Replace it with a plain %s character.", p.Plain)
	switch p.Plain {
	case "":
		remedy = "Remove it."
	case " ":
		remedy = "Replace it with a plain space."
	}
	return fmt.Sprintf("This line contains %s (%U), probably copied from a web page or a document. %s", p.Name, p.Char, remedy)
}

// FindPastedQuote returns the last typographic quote of a line. It explains a string that has no closing quote.
func FindPastedQuote(line []byte) (quote Pasted, found bool) {
	for _, r := range string(line) {
		if p, ok := LookUpPasted(r); ok && p.Plain == `"` {
			quote, found = p, true
		}
	}
	return quote, found
}
