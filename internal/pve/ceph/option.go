package ceph

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// Option is what ceph config help says of a setting.
type Option struct {
	Name, Type string
	Values     []string `json:"enum_values"`
	Min, Max   any
	Runtime    bool `json:"can_update_at_runtime"`
	Flags      []string
}

var (
	amount   = lazy.Compile(`^([+-]?\d+) ?(?:B|([KMGTPE])i?B?)?$`)
	padding  = lazy.Compile(`^(?:\+|(-))?0*(\d)`)
	endpoint = lazy.Compile(`(?s)^(v[12]:)?(.*?)(?:/0)?$`)
	span     = lazy.Compile(`(\d+) *([a-z]*) *`)
	level    = lazy.Compile(`^\d+$`)
	switches = map[string]string{"true": "true", "yes": "true", "on": "true", "1": "true", "false": "false", "no": "false", "off": "false", "0": "false"}
	seconds  = map[string]int64{
		"": 1, "s": 1, "sec": 1, "second": 1, "m": 60, "min": 60, "minute": 60, "h": 3600, "hr": 3600, "hour": 3600,
		"d": 86400, "day": 86400, "w": 7 * 86400, "wk": 7 * 86400, "week": 7 * 86400, "mo": 30 * 86400, "month": 30 * 86400,
		"y": 365 * 86400, "yr": 365 * 86400, "year": 365 * 86400,
	}
	// rbdFeatures are in the order of their bits.
	rbdFeatures = strings.Fields("layering striping exclusive-lock object-map fast-diff deep-flatten journaling data-pool")
)

// Normal returns a value as the monitors store it. The error does not quote the value, which may be secret.
func (o Option) Normal(value string) (string, error) {
	normal, ok := o.normal(value)
	if !ok {
		return value, fmt.Errorf("the value must be of type %s", o.Type)
	}
	if len(o.Values) > 0 && !slices.Contains(o.Values, normal) {
		return value, fmt.Errorf("the value must be one of %s", strings.Join(o.Values, ", "))
	}
	number := func(v any) float64 {
		if n, err := strconv.ParseFloat(fmt.Sprint(v), 64); err == nil {
			return n
		}
		return math.NaN()
	}
	if n := number(normal); n < number(o.Min) {
		return value, fmt.Errorf("the minimum is %v", o.Min)
	} else if n > number(o.Max) {
		return value, fmt.Errorf("the maximum is %v", o.Max)
	}
	return normal, nil
}

func (o Option) normal(value string) (string, bool) {
	var sum int64
	switch {
	case o.Type == "bool":
		normal, ok := switches[strings.ToLower(value)]
		return normal, ok
	case o.Type == "float":
		f, err := strconv.ParseFloat(value, 64)
		return fmt.Sprintf("%f", f), err == nil
	case o.Type == "size" || o.Type == "int" || o.Type == "uint":
		m := amount.FindStringSubmatch(value)
		if m == nil || o.Type != "int" && value[0] == '-' {
			return "", false
		}
		base := map[bool]int64{true: 1024, false: 1000}[o.Type == "size" || strings.Contains(value, "i")]
		if m[2] == "" {
			return padding.ReplaceAllString(m[1], "$1$2"), true
		}
		sum, _ = strconv.ParseInt(m[1], 10, 64) // the pattern admits only numbers
		for range strings.Index(" KMGTPE", m[2]) {
			sum *= base
		}
	case o.Type == "secs":
		for _, m := range span.FindAllStringSubmatch(value, -1) {
			n, _ := strconv.ParseInt(m[1], 10, 64) // as above
			unit := cmp.Or(seconds[m[2]], seconds[strings.TrimSuffix(m[2], "s")])
			if sum += n * unit; unit == 0 || m[2] == "ms" {
				return "", false
			}
		}
		return strconv.FormatInt(sum, 10), value != "" && span.ReplaceAllString(value, "") == ""
	case o.Type == "addr":
		m := endpoint.FindStringSubmatch(value)
		at, err := netip.ParseAddrPort(m[2])
		if ip, bad := netip.ParseAddr(strings.Trim(m[2], "[]")); bad == nil {
			at, err = netip.AddrPortFrom(ip, 0), nil
		}
		return cmp.Or(m[1], "v2:") + at.String() + "/0", err == nil
	case o.Name == "rbd_default_features" && !level.MatchString(value):
		for name := range strings.SplitSeq(value, ",") {
			bit := slices.Index(rbdFeatures, strings.TrimSpace(name))
			if bit < 0 {
				return "", false
			}
			sum |= 1 << bit
		}
	case strings.HasPrefix(o.Name, "debug_") && o.Type == "str" && level.MatchString(value):
		return value + "/" + value, true
	default:
		return value, true
	}
	return strconv.FormatInt(sum, 10), true
}

// Overruling returns the values that the file gives a setting for some of the daemons of a section, by the file's sections.
func (c *Conf) Overruling(section, name string) map[string]string {
	found := map[string]string{}
	if c == nil {
		return found
	}
	within := func(a, b string) bool { return a == b || b == "global" || strings.HasPrefix(a, b+".") }
	for other, values := range c.sections {
		if value, set := values[name]; set && (within(section, other) || within(other, section)) {
			found[other] = value
		}
	}
	return found
}
