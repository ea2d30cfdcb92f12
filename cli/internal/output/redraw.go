package output

import (
	"fmt"
	"io"
	"strings"
)

// Redraw writes a picture over the last one on a terminal, without clearing the screen first, which would flicker.
// What does not fit the height is left out: it would push the head of the picture out of sight.
func Redraw(out io.Writer, picture string, height int) error {
	_, err := io.WriteString(out, "\x1b[H"+strings.ReplaceAll(clip(picture, height), "\n", "\x1b[K\n")+"\x1b[J")
	return err
}

// clip leaves as many lines of a picture as a screen of that height shows, and says how many it left out. A height of 0 is not known.
func clip(picture string, height int) string {
	lines := strings.SplitAfter(strings.TrimRight(picture, "\n")+"\n", "\n")
	lines = lines[:len(lines)-1]
	// The line below the last one takes the cursor, the last one the remark.
	room := height - 2
	if height <= 0 || room < 1 || len(lines) <= height-1 {
		return picture
	}
	return strings.Join(lines[:room], "") + fmt.Sprintf("and %d more lines: pxrun status shows all of them\n", len(lines)-room)
}
