// Package textdiff compares texts line by line, for people who approve the difference.
package textdiff

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode"

	udiff "github.com/aymanbagabas/go-udiff"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// run is n lines that stay: from line x of the old text, and line y of the new one.
type run struct {
	x, y, n int
	earlier *run
}

// common finds as many lines that stay as there are, by Myers's algorithm, and returns their last run. It returns nil
// if more than most lines go or come. udiff's own search gives up after 100, and then shows lines as removed that stay.
func common(a, b []string, most int) *run {
	type path struct {
		x    int
		last *run
	}
	zero := len(b) + 1
	furthest := make([]path, len(a)+len(b)+3) // on the diagonal x-y, counted from zero
	for d := 0; d <= most; d++ {
		for k := max(-d, d-2*len(b)); k <= min(d, 2*len(a)-d); k += 2 {
			p := furthest[zero+k+1]
			if left := furthest[zero+k-1]; k == d && d > 0 || k > -d && left.x >= p.x {
				p = path{left.x + 1, left.last}
			}
			from := p.x
			for p.x < len(a) && p.x-k < len(b) && a[p.x] == b[p.x-k] {
				p.x++
			}
			if p.x > from {
				p.last = &run{from, from - k, p.x - from, p.last}
			}
			if furthest[zero+k] = p; p.x >= len(a) && p.x-k >= len(b) {
				return p.last
			}
		}
	}
	return nil
}

// shared are the lines that another text has too, and their places. Leaving the others out makes a rewrite quick to compare.
func shared(lines, other []string) (found []string, at []int) {
	has := make(map[string]bool, len(other))
	for _, line := range other {
		has[line] = true
	}
	for i, line := range lines {
		if has[line] {
			found, at = append(found, line), append(at, i)
		}
	}
	return found, at
}

// walk visits two texts in their order: lines that go, lines that come in their place, and those that stay after them.
// If more than most lines move, none stays.
func walk(before, after string, most int, visit func(gone, come, stay []string)) {
	a, b := slices.Collect(strings.Lines(before)), slices.Collect(strings.Lines(after))
	sharedA, inA := shared(a, b)
	sharedB, inB := shared(b, a)
	stays := make([]bool, len(a)+len(b)) // the lines of a, then those of b
	for r := common(sharedA, sharedB, most); r != nil; r = r.earlier {
		for i := range r.n {
			stays[inA[r.x+i]], stays[len(a)+inB[r.y+i]] = true, true
		}
	}
	staysA, staysB := stays[:len(a)], stays[len(a):]
	for x, y := 0, 0; x < len(a) || y < len(b); {
		fromX, fromY := x, y
		for x < len(a) && !staysA[x] {
			x++
		}
		for y < len(b) && !staysB[y] {
			y++
		}
		n := 0
		for x+n < len(a) && y+n < len(b) && staysA[x+n] && staysB[y+n] {
			n++
		}
		visit(a[fromX:x], b[fromY:y], a[x:x+n])
		x, y = x+n, y+n
	}
}

// Unified is a shortest unified diff, without the names of files.
func Unified(before, after string) []string {
	var edits []udiff.Edit
	at := 0
	walk(before, after, math.MaxInt, func(gone, come, stay []string) {
		end := at + len(strings.Join(gone, ""))
		if len(gone)+len(come) > 0 {
			edits = append(edits, udiff.Edit{Start: at, End: end, New: strings.Join(come, "")})
		}
		at = end + len(strings.Join(stay, ""))
	})
	if edits == nil {
		return nil
	}
	text, _ := udiff.ToUnified("", "", before, edits, udiff.DefaultContextLines) // it fails only for edits that overlap
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")[2:]
	if foldLine.MatchString(before) { // the numbers of lines would be wrong
		return slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "@@") })
	}
	return lines
}

var foldLine = lazy.Compile(`(?m)^\(no change up to line \d+\)$`)

// foldMoves bounds the search of Fold at about a second. Texts in which more lines move stay whole.
const foldMoves = 20_000

// Fold shortens two texts to their difference: one line stands for those that stay, but for some around each change.
func Fold(before, after string, context int) (foldedBefore, foldedAfter string) {
	var a, b []string
	line := 0
	walk(before, after, foldMoves, func(gone, come, stay []string) {
		if line += len(gone) + len(stay); len(stay) > 2*context {
			fold := fmt.Sprintf("(no change up to line %d)\n", line-context)
			stay = slices.Concat(stay[:context], []string{fold}, stay[len(stay)-context:])
		}
		a, b = append(append(a, gone...), stay...), append(append(b, come...), stay...)
	})
	return strings.Join(a, ""), strings.Join(b, "")
}

// Moves reports whether a line goes in one place and comes in another.
func Moves(before, after string) bool {
	went, came := map[string]bool{}, []string{}
	walk(before, after, math.MaxInt, func(gone, come, _ []string) {
		for _, line := range gone {
			went[line] = true
		}
		came = append(came, come...)
	})
	return slices.ContainsFunc(came, func(line string) bool { return went[line] })
}

var names = map[rune]string{'\r': "<CR>", '\t': "<TAB>", '\n': "<LF>", ' ': "<SP>"}

// Visible names the characters of a line that cannot be seen, which also makes it safe for a terminal. A tab before the
// end of the line becomes four spaces, unless tabs is set.
func Visible(line string, tabs bool) string {
	var b strings.Builder
	end := len(strings.TrimRight(line, " \t\r"))
	for i, r := range line {
		switch name, named := names[r]; {
		case i < end && r == '\t' && !tabs:
			b.WriteString("    ")
		case i < end && unicode.IsPrint(r):
			b.WriteRune(r)
		case named:
			b.WriteString(name)
		default:
			fmt.Fprintf(&b, "<%U>", r)
		}
	}
	return b.String()
}
