package storage

import (
	"cmp"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/zclconf/go-cty/cty"
)

// zfsValue is the value of a property. A bool is on or off.
type zfsValue struct {
	config.Scalar
	isBool bool
}

// of is the text for a property. ZFS does not interpret user properties, and their readers look for true and false.
func (z *zfsValue) of(property string) string {
	if z.isBool && strings.Contains(property, ":") && !readsOnOff.MatchString(property) {
		return strconv.FormatBool(z.Scalar == "on")
	}
	return string(z.Scalar)
}

// readsOnOff are the user properties of ZFS's own generator of mount units.
var readsOnOff = lazy.Compile(`^org\.openzfs\.systemd:`)

// FromCty implements the decoding of internal/base/schema.
func (z *zfsValue) FromCty(v cty.Value) error {
	z.isBool = v.Type() == cty.Bool && !v.IsNull()
	if z.isBool {
		v = cty.StringVal(map[bool]string{true: "on", false: "off"}[v.True()])
	}
	return z.Scalar.FromCty(v)
}

var (
	// zfsNames are the short names that zfs takes too.
	zfsNames = map[string]string{
		"compress": "compression", "recsize": "recordsize", "reserv": "reservation", "refreserv": "refreservation",
		"rdonly": "readonly", "volblock": "volblocksize", "dnsize": "dnodesize",
	}
	// zfsSynonyms are values that zfs get shows under another name.
	zfsSynonyms = map[string]string{
		"acltype=posixacl": "posix", "acltype=noacl": "off", "acltype=disabled": "off", "aclinherit=secure": "restricted",
		"compression=gzip-6": "gzip", "compression=zstd-fast-1": "zstd-fast", "encryption=on": "aes-256-gcm",
		"dedup=on,verify": "verify",
	}
	// zfsFixed are set at creation or never. Each has the value that it gets otherwise.
	zfsFixed = map[string]string{
		"casesensitivity": "sensitive", "normalization": "none", "utf8only": "off", "volblocksize": "",
		"encryption": "off", "keyformat": "none", "pbkdf2iters": "0",
	}
	zfsSizes  = lazy.Compile(`^(\w*quota|\w*reservation|recordsize|volsize|volblocksize|special_small_blocks)$`)
	zfsSize   = lazy.Compile(`^(\d*\.?\d+)(?:B|([KMGTPE])(?:I?B)?)?$`)
	zfsNoHeir = lazy.Compile(`^(\w*quota|\w*reservation|\w+_limit|volsize|canmount|keylocation|volthreading|\w*context)$`)
)

// zfsBytes reads a size such as 1.5T. It is -1 for anything else.
func zfsBytes(text string) int64 {
	m := zfsSize.FindStringSubmatch(strings.ToUpper(text))
	if text == "none" {
		return 0
	} else if m == nil {
		return -1
	}
	n, _ := new(big.Float).SetString(m[1]) // the pattern admits only numbers
	bytes, _ := n.SetMantExp(n, 10*strings.Index(" KMGTPE", cmp.Or(m[2], " "))).Int64()
	return bytes
}

// sourceOf is the field that says where a property's value comes from. xattrOn says what xattr=on means on the node.
func sourceOf(property string) string { return property + " source" }

// isOwn reports whether a property is set on the data set itself.
func isOwn(have object.Values, property string) bool {
	return slices.Contains([]string{"local", "received"}, have[sourceOf(property)])
}

const xattrOn = "xattr on"

// zfsSame reports whether a data set has a property's value, be it inherited. An empty one must not be set locally.
func zfsSame(have object.Values, name, want string) bool {
	normal := func(value string) string {
		if name == "xattr" && value == "on" {
			return cmp.Or(have[xattrOn], value)
		}
		return cmp.Or(zfsSynonyms[name+"="+value], value)
	}
	switch is := have[name]; {
	case is == want:
		return true
	case want == "":
		return !isOwn(have, name)
	case name == "refreservation" && want == "auto":
		return zfsBytes(is) >= zfsBytes(have["volsize"])
	case name == "volsize": // it is rounded up to whole blocks
		return zfsBytes(is) >= zfsBytes(want) && zfsBytes(is)-zfsBytes(want) < max(zfsBytes(have["volblocksize"]), 1)
	case zfsSizes.MatchString(name):
		return zfsBytes(is) == zfsBytes(want) && zfsBytes(is) >= 0
	default:
		return normal(is) == normal(want)
	}
}
