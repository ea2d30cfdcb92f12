package input

import (
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

var zoneWord = lazy.Compile(`[a-z]+`)

// Zone reads the name of a time zone: "Europe/Berlin", "utc", or a common name of Windows. "" is the local zone.
func Zone(name string) (*time.Location, error) {
	name = strings.TrimSpace(name)
	if name == "" {
		return time.Local, nil
	}
	lower := strings.ToLower(name)
	capitalized := zoneWord.ReplaceAllStringFunc(lower, func(word string) string {
		if word == "utc" || word == "gmt" || word == "us" {
			return strings.ToUpper(word)
		}
		return strings.ToUpper(word[:1]) + word[1:]
	})
	spellings := []string{name, capitalized, strings.ToUpper(name)}
	if area, ok := strings.CutSuffix(lower, " standard time"); ok && windowsZones[area] != "" {
		spellings = []string{windowsZones[area]}
	}
	for _, spelling := range spellings {
		if loc, err := time.LoadLocation(spelling); err == nil {
			return loc, nil
		}
	}
	return nil, fmt.Errorf("unknown time zone %q", name)
}

// windowsZones has the names of Windows, without "Standard Time".
var windowsZones = map[string]string{
	"gmt": "Europe/London", "greenwich": "Atlantic/Reykjavik", "w. europe": "Europe/Berlin", "romance": "Europe/Paris",
	"central europe": "Europe/Budapest", "central european": "Europe/Warsaw", "e. europe": "Europe/Chisinau",
	"fle": "Europe/Helsinki", "gtb": "Europe/Bucharest", "turkey": "Europe/Istanbul", "russian": "Europe/Moscow",
	"belarus": "Europe/Minsk",

	"eastern": "America/New_York", "central": "America/Chicago", "mountain": "America/Denver",
	"pacific": "America/Los_Angeles", "us mountain": "America/Phoenix", "us eastern": "America/Indiana/Indianapolis",
	"alaskan": "America/Anchorage", "hawaiian": "Pacific/Honolulu", "atlantic": "America/Halifax",
	"newfoundland": "America/St_Johns", "canada central": "America/Regina", "central america": "America/Guatemala",
	"sa pacific": "America/Bogota", "sa western": "America/La_Paz", "sa eastern": "America/Cayenne",
	"pacific sa": "America/Santiago", "e. south america": "America/Sao_Paulo", "venezuela": "America/Caracas",
	"argentina": "America/Argentina/Buenos_Aires", "montevideo": "America/Montevideo",

	"morocco": "Africa/Casablanca", "w. central africa": "Africa/Lagos", "egypt": "Africa/Cairo",
	"south africa": "Africa/Johannesburg", "e. africa": "Africa/Nairobi",

	"israel": "Asia/Jerusalem", "arab": "Asia/Riyadh", "arabic": "Asia/Baghdad", "arabian": "Asia/Dubai",
	"iran": "Asia/Tehran", "pakistan": "Asia/Karachi", "west asia": "Asia/Tashkent", "india": "Asia/Kolkata",
	"sri lanka": "Asia/Colombo", "nepal": "Asia/Kathmandu", "bangladesh": "Asia/Dhaka", "se asia": "Asia/Bangkok",
	"china": "Asia/Shanghai", "singapore": "Asia/Singapore", "taipei": "Asia/Taipei", "tokyo": "Asia/Tokyo",
	"korea": "Asia/Seoul",

	"w. australia": "Australia/Perth", "aus central": "Australia/Darwin", "cen. australia": "Australia/Adelaide",
	"e. australia": "Australia/Brisbane", "aus eastern": "Australia/Sydney", "tasmania": "Australia/Hobart",
	"new zealand": "Pacific/Auckland",
}
