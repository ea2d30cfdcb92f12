package web

import (
	"bufio"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"unique"
)

// frame is one rendering of a view as JSON strings: its title, then its HTML, cut after each section.
type frame []unique.Handle[string]

func newFrame(title, html string) frame {
	var f frame
	for _, part := range append([]string{strings.Map(visible, title)}, strings.SplitAfter(html, "</section>")...) {
		var b strings.Builder
		encoder := json.NewEncoder(&b)
		encoder.SetEscapeHTML(false)
		_ = encoder.Encode(part) // every string has an encoding
		f = append(f, unique.Make(strings.TrimSpace(b.String())))
	}
	return f
}

// write writes an event whose data is an array of the parts. A part of the previous frame is replaced by its index there.
// The writer keeps an error until it is flushed.
func (f frame) write(w *bufio.Writer, previous frame) {
	separator := "data: ["
	for _, part := range f {
		text := part.Value()
		if i := slices.Index(previous, part); i >= 0 {
			text = strconv.Itoa(i)
		}
		_, _ = w.WriteString(separator)
		_, _ = w.WriteString(text)
		separator = ","
	}
	_, _ = w.WriteString("]\n\n")
}
