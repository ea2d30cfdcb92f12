package secret

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

const (
	// shortest is the length from which a needle is masked wherever it stands. A shorter secret, such as a PIN, would tear
	// holes into every text: it is masked only where it stands as a word of its own.
	shortest = 4
	// maxPieces bounds the memory of pieces at some 30 MB. Beyond it, new secrets are found only whole.
	maxPieces  = 1 << 19
	filterBits = 18
)

// needle is a text to be masked.
type needle struct {
	text    string
	word    bool // only as a word of its own
	derived bool // not if it is public
}

// matcher finds needles and pieces. Adding one costs the same however many there are.
type matcher struct {
	// filter has a bit for the start of each needle and piece, which spares most positions of a text the maps.
	filter  [1 << filterBits / 64]uint64
	stops   [256]bool // the first bytes of texts that are too short for the filter
	stride  int       // the filter knows this many positions at the start of every text
	short   []needle
	byStart map[string][]needle
	seen    map[needle]bool
	pieces  map[string]struct{}
	sizes   []int // of pieces
	longest int   // of needles and pieces
}

func newMatcher() *matcher {
	m := &matcher{byStart: map[string][]needle{}, seen: map[needle]bool{}, pieces: map[string]struct{}{}}
	m.stride = minDistinctive - shortest + 1 // a needle that is cut off matches from this length
	m.index(Masked)
	return m
}

func filterBit(s string) (index uint32, bit uint64) {
	h := (uint32(s[0]) | uint32(s[1])<<8 | uint32(s[2])<<16 | uint32(s[3])<<24) * 0x9E3779B1 >> (32 - filterBits)
	return h / 64, 1 << (h % 64)
}

// index makes skip stop at a text.
func (m *matcher) index(text string) {
	m.longest = max(m.longest, len(text))
	if len(text) < shortest {
		m.stops[text[0]], m.stride = true, 1
		return
	}
	m.stride = min(m.stride, len(text)-shortest+1)
	for i := range m.stride {
		index, bit := filterBit(text[i:])
		m.filter[index] |= bit
	}
}

func (m *matcher) add(n needle) {
	if n.text == "" || m.seen[n] {
		return
	}
	m.seen[n] = true
	if len(n.text) < shortest {
		m.short = append(m.short, n)
		m.index(n.text)
		return
	}
	m.index(n.text)
	m.byStart[n.text[:shortest]] = append(m.byStart[n.text[:shortest]], n)
}

func (m *matcher) addPieces(f form) {
	if f.piece == 0 {
		return
	}
	m.sizes = lists.AppendNew(m.sizes, f.piece)
	for i := 0; i+f.piece <= len(f.text) && len(m.pieces) < maxPieces; i += f.step {
		piece := f.text[i : i+f.piece]
		if strings.Count(piece, piece[:1]) == len(piece) {
			continue // padding, or a ruler
		}
		m.index(piece)
		m.pieces[piece] = struct{}{}
	}
}

// mask replaces what matches. Matches that overlap become one mask.
func (m *matcher) mask(text string, public map[string]bool) string {
	if m == nil {
		return text
	}
	var out strings.Builder
	done := 0
	for i := 0; i < len(text); i++ {
		i = m.skip(text, i)
		if i >= done && text[i] == Masked[0] && strings.HasPrefix(text[i:], Masked) && m.match(text, i, public) == 0 {
			i += len(Masked) - 1 // some texts are redacted twice
			continue
		}
		n := m.match(text, i, public)
		if n == 0 || i+n <= done {
			continue
		}
		if i >= done {
			out.WriteString(text[done:i])
			out.WriteString(Masked)
		}
		done = i + n
	}
	if done == 0 {
		return text
	}
	out.WriteString(text[done:])
	return out.String()
}

// skip passes over positions where no match and no mask begins. All output passes through this loop, so it looks only at the last position
// of each stride: the filter knows that part of whatever begins within the stride.
func (m *matcher) skip(text string, i int) int {
	for last := i + m.stride - 1; last+shortest <= len(text); i, last = last+1, last+m.stride {
		part := text[last : last+shortest]
		if index, bit := filterBit(part); m.filter[index]&bit != 0 || m.stops[part[0]] {
			break
		}
	}
	return i
}

// match returns the length of the longest match at i, or 0.
func (m *matcher) match(text string, i int, public map[string]bool) (longest int) {
	rest := text[i:]
	for _, n := range m.short {
		if strings.HasPrefix(rest, n.text) && alone(text, i, i+len(n.text)) {
			longest = max(longest, len(n.text))
		}
	}
	if len(rest) < shortest {
		return longest
	}
	if index, bit := filterBit(rest); m.filter[index]&bit == 0 {
		return longest
	}
	for _, n := range m.byStart[rest[:shortest]] {
		size := n.sizeIn(rest)
		if size > longest && (!n.word || alone(text, i, i+size)) && (!n.derived || !public[n.text]) {
			longest = size
		}
	}
	for _, size := range m.sizes {
		if size > longest && size <= len(rest) {
			if _, ok := m.pieces[rest[:size]]; ok {
				longest = size
			}
		}
	}
	return longest
}

// sizeIn is how much of the needle a text starts with: all, the part before an ellipsis, or nothing.
func (n needle) sizeIn(text string) int {
	if strings.HasPrefix(text, n.text) {
		return len(n.text)
	}
	size := 0
	for size < len(text) && text[size] == n.text[size] {
		size++
	}
	after := strings.TrimPrefix(text[size:], " ")
	if size >= minDistinctive && (strings.HasPrefix(after, "…") || strings.HasPrefix(after, "...")) {
		return size
	}
	return 0
}

// alone reports whether text[from:to] is a word of its own.
func alone(text string, from, to int) bool {
	return (from == 0 || !wordByte(text[from-1])) && (to == len(text) || !wordByte(text[to]))
}

func wordByte(b byte) bool {
	return b == '_' || '0' <= b && b <= '9' || 'a' <= b && b <= 'z' || 'A' <= b && b <= 'Z' || b >= 0x80
}
