package lua

import (
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// foreignLayout matches the time layouts of strftime and of HCL's formatdate, which Go would copy into the result unchanged.
var foreignLayout = lazy.Compile(`%-?[A-Za-z]|YY|yyyy|(HH|hh):?(mm|MM)`)

var toGoLayout = strings.NewReplacer(
	"%Y", "2006", "%y", "06", "%m", "01", "%d", "02", "%e", "_2", "%j", "002", "%H", "15", "%I", "03", "%M", "04", "%S", "05", "%p", "PM",
	"%b", "Jan", "%B", "January", "%a", "Mon", "%A", "Monday", "%z", "-0700", "%Z", "MST", "%F", time.DateOnly, "%T", time.TimeOnly, "%R", "15:04",
)

// checkLayout rejects a time layout of a script that is not in Go's notation, such as "%Y-%m-%d", and suggests the
// equivalent.
func checkLayout(layout string) error {
	if !foreignLayout.MatchString(layout) {
		return nil
	}
	suggestion := toGoLayout.Replace(layout)
	if foreignLayout.MatchString(suggestion) {
		suggestion = time.DateTime
	}
	return fmt.Errorf("invalid layout %q: write Go's reference time in the format that you want, such as %q",
		humanize.Shorten(layout, 60), humanize.Shorten(suggestion, 100))
}
