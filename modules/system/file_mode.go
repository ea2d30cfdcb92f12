package system

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/zclconf/go-cty/cty"
)

// fileMode is a mode in four octal digits or in chmod's symbolic form. It is "" if the task sets no mode.
type fileMode string

var (
	symbolicMode  = lazy.Compile(`^(?:[ugoa]*(?:[-+=](?:[ugo]|[rwxXst]*))+,)+$`)
	modeOperation = lazy.Compile(`[-+=][^-+=]*`)

	classBits      = map[rune]uint64{'u': 0o4700, 'g': 0o2070, 'o': 0o1007, 'a': 0o7777}
	permissionBits = map[rune]uint64{'r': 0o444, 'w': 0o222, 'x': 0o111, 's': 0o6000, 't': 0o1000}
)

func octalMode(mode fs.FileMode) fileMode {
	if mode == 0 {
		return ""
	}
	return fileMode(safefile.FormatMode(mode))
}

// CtyTypeName names the type in the reference.
func (fileMode) CtyTypeName() string { return "file mode" }

// FromCty reads a mode. It refuses a number, because HCL reads 0644 as decimal.
func (m *fileMode) FromCty(v cty.Value) error {
	if v.Type() == cty.Number {
		return errors.New(`mode must be a file mode, not a number. Write the mode in quotes: "0644"`)
	}
	if v.Type() != cty.String || v.IsMarked() {
		return errors.New(`a file mode must be a plain string. Write the mode in quotes: "0644"`)
	}
	text := v.AsString()
	if mode, isOctal := safefile.ParseMode(text); isOctal && len(text) >= 3 && len(text) <= 5 {
		*m = octalMode(mode)
		return nil
	}
	// A mode as ls prints it, such as -rw-r--r--, would be read as a list of removals.
	isListing := len(text) == len("-rw-r--r--") && strings.Trim(text, "-rwxst") == ""
	if isListing || !symbolicMode.MatchString(text+",") {
		return fmt.Errorf(`%q is not a valid file mode. Write three or four octal digits, such as "0644", or a symbolic mode, such as "u+x,go-w"`, text)
	}
	*m = fileMode(text)
	for _, start := range []uint64{0, 0o007, 0o070, 0o077, 0o700, 0o707, 0o770, 0o777} {
		if once := m.applyTo(start, false); m.applyTo(once, false) != once {
			return fmt.Errorf("the mode %q could change the file again in the next run. Put the parts that use X or copy permissions last", text)
		}
	}
	return nil
}

// bits is an octal mode's value, and otherwise 0.
func (m fileMode) bits() fs.FileMode {
	mode, _ := safefile.ParseMode(string(m))
	return mode
}

func (m fileMode) isSymbolic() bool { return m != "" && m.bits() == 0 }

// String writes an octal mode as fs.FileMode does, because the task identities in journals digest that text.
func (m fileMode) String() string {
	if m.isSymbolic() {
		return string(m)
	}
	return m.bits().String()
}

// MarshalJSON writes an octal mode as fs.FileMode does, because stored outputs digest that number.
func (m fileMode) MarshalJSON() ([]byte, error) {
	if m.isSymbolic() {
		return json.Marshal(string(m))
	}
	return json.Marshal(m.bits())
}

// applyTo evaluates a symbolic mode as chmod does with the umask 022. Unlike chmod, "=" also clears a directory's special bits.
func (m fileMode) applyTo(bits uint64, isDirectory bool) uint64 {
	for clause := range strings.SplitSeq(string(m), ",") {
		var classes uint64
		for _, class := range clause[:strings.IndexAny(clause, "-+=")] {
			classes |= classBits[class]
		}
		for _, operation := range modeOperation.Compiled().FindAllString(clause, -1) {
			named := namedBits(operation[1:], bits, isDirectory) & cmp.Or(classes, 0o7755)
			switch operation[0] {
			case '+':
				bits |= named
			case '-':
				bits &^= named
			default:
				bits = bits&^cmp.Or(classes, 0o7777) | named
			}
		}
	}
	return bits
}

// namedBits are the bits that permission letters stand for, in all classes.
func namedBits(letters string, current uint64, isDirectory bool) (named uint64) {
	for _, letter := range letters {
		named |= permissionBits[letter]
		if class := strings.IndexRune("ogu", letter); class >= 0 {
			named |= (current >> (3 * class) & 0o7) * 0o111
		}
		if letter == 'X' && (isDirectory || current&0o111 != 0) {
			named |= 0o111
		}
	}
	return named
}

// modeFor is the task's mode in octal digits, for a path in the state have.
func (a fileArgs) modeFor(have state, want content) fileMode {
	if !a.Mode.isSymbolic() {
		return a.Mode
	}
	start := uint64(0o644)
	switch {
	case have.kind == a.State && have.mode != 0:
		start, _ = strconv.ParseUint(safefile.FormatMode(have.mode), 8, 12) // these are octal digits
		if a.State == "file" && a.changesOwner(have) {
			start &^= permissionBits['s'] // as chown does: the program must not gain the new owner's rights
		}
	case a.State == "directory":
		start = 0o755
	case want.isConfidential():
		start = 0o600
	}
	return fileMode(fmt.Sprintf("%04o", a.Mode.applyTo(start, a.State == "directory")))
}
