package cli

import (
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// section is a heading of a listing with its rows.
type section struct {
	title string
	rows  []row
}

type row struct{ name, text string }

// listing writes the sections that have rows, each with its texts in one column.
func listing(sections []section) string {
	var parts []string
	for _, s := range sections {
		width, part := 0, s.title+":\n"
		for _, r := range s.rows {
			width = max(width, len(r.name))
		}
		for _, r := range s.rows {
			part += strings.TrimRight(fmt.Sprintf("  %-*s  %s", width, r.name, r.text), " ") + "\n"
		}
		if len(s.rows) > 0 {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, "\n")
}

// folded makes one section of several: each becomes a row of its names.
func folded(title string, sections []section) section {
	all := section{title: title}
	for _, s := range sections {
		names := lists.Map(s.rows, func(r row) string { return r.name })
		all.rows = append(all.rows, row{s.title, strings.Join(names, ", ")})
	}
	return all
}
