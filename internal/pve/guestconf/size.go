package guestconf

import (
	"errors"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

var sizeForm = lazy.Compile(`^(\d{1,15}(?:\.\d+)?) ?([KMGT])(?:i?B)?$`)

// Size is the size of a volume with its unit, as configs have it: 32G.
type Size string

// CtyTypeName names the type for people.
func (*Size) CtyTypeName() string { return "size" }

// FromCty reads it.
func (s *Size) FromCty(v cty.Value) error {
	if v.Type() == cty.String {
		if m := sizeForm.FindStringSubmatch(v.AsString()); m != nil {
			*s = Size(m[1] + m[2])
			if s.bytes() > 0 || strings.Trim(m[1], "0.") == "" {
				return nil
			}
		}
	}
	return errors.New(`a size must be a quoted number with the unit K, M, G or T, such as "32G"`)
}

func (s Size) bytes() int64 { return guest.ParseSize(string(s)) }

// sizeOf writes bytes in the largest unit that loses nothing.
func sizeOf(bytes int64) Size {
	unit := 0
	for ; unit < 3 && bytes > 0 && bytes%(1<<20) == 0; unit++ {
		bytes >>= 10
	}
	return Size(decimal(float64(bytes)/1024) + "KMGT"[unit:unit+1])
}

func decimal(n float64) string { return strconv.FormatFloat(n, 'f', -1, 64) }

// MiB is an amount of memory.
type MiB int

// CtyTypeName names the type for people.
func (*MiB) CtyTypeName() string { return "size or number of MiB" }

// FromCty reads it.
func (m *MiB) FromCty(v cty.Value) error {
	if n, err := convert.Convert(v, cty.Number); err == nil { // the API has it as a text
		v = cty.StringVal(n.AsBigFloat().Text('f', -1) + "M")
	}
	var size Size
	if size.FromCty(v) != nil || size.bytes()%(1<<20) != 0 {
		return errors.New(`memory must be a whole number of MiB, such as 512, or a size, such as "4G"`)
	}
	*m = MiB(size.bytes() >> 20)
	return nil
}
