package main

import (
	"fmt"
	"html"
	"regexp"
	"strings"

	"github.com/charmbracelet/x/ansi"
)

// The grid, in pixels.
const (
	cellWidth  = 8
	cellHeight = 17
	margin     = 12
)

// The picture has its own background, so that it reads the same on a light and a dark page.
const head = `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d">
<style>
text { font: 13.3px ui-monospace, Menlo, Consolas, "DejaVu Sans Mono", monospace; fill: #e6edf3; white-space: pre }
.bold { font-weight: bold } .faint { fill: #9da7b3 }
.red { fill: #ff7b72 } .green { fill: #56d364 } .yellow { fill: #e3b341 } .cyan { fill: #56d4dd }
</style>
<rect x="0.5" y="0.5" width="%[3]d" height="%[4]d" rx="8" fill="#161b22" stroke="#3d444d"/>
`

// classes are the styles that pxrun uses, by their parameters in the escape sequence.
var classes = map[string]string{
	"": "", "1": "bold", "2": "faint", "1;31": "bold red", "32": "green", "33": "yellow", "36": "cyan",
}

// piece is a change of style, or words with single spaces between them.
var piece = regexp.MustCompile(`\x1b\[([\d;]*)m|[^\x1b\s]+(?: [^\x1b\s]+)*`)

// draw puts each piece of text on its place in the grid, so that columns align in whatever font the reader has.
func draw(lines []string) (string, error) {
	var body strings.Builder
	columns := 0
	for row, line := range lines {
		class := ""
		for _, at := range piece.FindAllStringSubmatchIndex(line, -1) {
			if at[2] >= 0 {
				var known bool
				if class, known = classes[line[at[2]:at[3]]]; !known {
					return "", fmt.Errorf("unknown style in %q; add it to classes", line)
				}
				continue
			}
			text := line[at[0]:at[1]]
			column, width := ansi.StringWidth(line[:at[0]]), ansi.StringWidth(text)
			columns = max(columns, column+width)
			fmt.Fprintf(&body, "<text x=\"%d\" y=\"%d\" textLength=\"%d\" class=%q>%s</text>\n",
				margin+column*cellWidth, margin+(row+1)*cellHeight-4, width*cellWidth, class, html.EscapeString(text))
		}
	}
	width, height := columns*cellWidth+2*margin, len(lines)*cellHeight+2*margin
	return fmt.Sprintf(head, width, height, width-1, height-1) + body.String() + "</svg>\n", nil
}
