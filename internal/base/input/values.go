package input

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// List splits at commas and line ends. Spaces around items and empty items are dropped.
func List(text string) []string {
	var items []string
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == '\n' || r == '\r' }) {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

var (
	durationPart = lazy.Compile(`([0-9.]+)\s*([a-zA-Zµμ]+)`)
	partSpace    = lazy.Compile(`([a-zA-Z])\s+([0-9])`)
	// durationUnits has Go's unit for each spelling, as systemd and Proxmox VE know them.
	durationUnits = map[string]string{
		"sec": "s", "secs": "s", "second": "s", "seconds": "s", "min": "m", "mins": "m", "minute": "m", "minutes": "m",
		"hr": "h", "hrs": "h", "hour": "h", "hours": "h", "msec": "ms",
	}
	hoursIn = map[string]float64{"d": 24, "day": 24, "days": 24, "w": 168, "week": 168, "weeks": 168}
)

// Duration reads "90s", "1h30m", "1h 30min", "2 days" or "1w"; a day has 24 hours. The result may be negative.
func Duration(text string) (time.Duration, error) {
	compact := partSpace.ReplaceAllString(strings.TrimSpace(text), "$1$2")
	d, err := time.ParseDuration(durationPart.ReplaceAllStringFunc(compact, func(part string) string {
		m := durationPart.FindStringSubmatch(part)
		number, unit := m[1], strings.ToLower(m[2])
		if n, err := strconv.ParseFloat(number, 64); err == nil && hoursIn[unit] > 0 {
			return strconv.FormatFloat(n*hoursIn[unit], 'f', -1, 64) + "h"
		}
		if m[2] == "M" { // a month for systemd
			return part
		}
		return number + cmp.Or(durationUnits[unit], unit)
	}))
	if err != nil {
		return 0, fmt.Errorf(`invalid duration %q: use a number and a unit, such as "90s", "5m", "1h30m" or "2d"`,
			humanize.Shorten(text, 60))
	}
	return d, nil
}

var sizeForm = lazy.Compile(`^([0-9]+(?:\.[0-9]+)?)\s*([KMGT])?(?:I?B)?$`)

// Size reads "100G", "1.5 TiB" or a number of bytes. Units are powers of 1024, as in Proxmox VE.
func Size(text string) (int64, error) {
	m := sizeForm.FindStringSubmatch(strings.ToUpper(strings.TrimSpace(text)))
	if m == nil {
		return 0, fmt.Errorf("invalid size %q: use 100G, 512M or 2T", text)
	}
	n, err := strconv.ParseFloat(m[1], 64)
	n *= float64(int64(1) << (10 * (strings.Index("KMGT", m[2]) + len(m[2]))))
	if err != nil || n > math.MaxInt64/2 {
		return 0, fmt.Errorf("invalid size %q: too large", text)
	}
	return int64(n), nil
}
