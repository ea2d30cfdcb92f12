package input

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/humanize"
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
	unitSpace   = regexp.MustCompile(`([0-9]) +([a-z])`)
	partSpace   = regexp.MustCompile(`([a-z]) +([0-9])`)
	leadingDays = regexp.MustCompile(`^([0-9]{1,5})d`)
)

// Duration reads "90s", "1h30m", "1h 30m" or "2d"; a day has 24 hours. The result may be negative.
func Duration(text string) (time.Duration, error) {
	compact := partSpace.ReplaceAllString(unitSpace.ReplaceAllString(strings.TrimSpace(text), "$1$2"), "$1$2")
	compact = leadingDays.ReplaceAllStringFunc(compact, func(days string) string {
		n, _ := strconv.Atoi(strings.TrimSuffix(days, "d")) // up to five digits
		return strconv.Itoa(24*n) + "h"
	})
	d, err := time.ParseDuration(compact)
	if err != nil {
		return 0, fmt.Errorf(`invalid duration %q: use a number and a unit, such as "90s", "5m", "1h30m" or "2d"`,
			humanize.Shorten(text, 60))
	}
	return d, nil
}

var sizeForm = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?)\s*([KMGT])?(?:I?B)?$`)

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
