package cron

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/input"
)

var eventAliases = map[string]string{
	"minutely": "*:*", "hourly": "*:0", "daily": "0:0", "weekly": "mon", "monthly": "*-1", "quarterly": "1/3-1",
	"semiannually": "1,7-1", "semi-annually": "1,7-1", "yearly": "1-1", "annually": "1-1",
}

// readEvent reads a calendar event of Proxmox VE: [weekdays] [[year-]month-day] [[hour:]minute[:second]] [UTC].
func (c *Cron) readEvent(text string) error {
	words := input.Words(text)
	if n := len(words) - 1; n > 0 && words[n] == "utc" {
		c.utc, words = true, words[:n]
	}
	if alias, ok := eventAliases[strings.Join(words, " ")]; ok {
		words = []string{alias}
	}
	c.weekDays = []dayTest{func(time.Time) bool { return true }}
	if first := words[0][0]; first >= 'a' && first <= 'z' {
		days, err := input.Weekdays(words[0])
		if err != nil {
			return err
		}
		c.weekDays[0], words = func(day time.Time) bool { return slices.Contains(days, day.Weekday()) }, words[1:]
	}
	date, at := []string{"*", "*", "*"}, []string{"0", "0", "0"}
	if len(words) > 0 && strings.Contains(words[0], "-") && !strings.Contains(words[0], ":") {
		parts := strings.SplitN(words[0], "-", 3)
		copy(date[3-len(parts):], parts)
		words = words[1:]
	}
	switch {
	case len(words) > 1:
		return fmt.Errorf("%q is not a valid time of day; a cron line must have five fields (%s). To set a time zone, use the timezone argument",
			strings.Join(words, " "), fiveFields)
	case len(words) == 1 && strings.Contains(words[0], ":"):
		copy(at, strings.SplitN(words[0], ":", 3))
	case len(words) == 1:
		at[0], at[1] = "*", words[0]
		if !strings.ContainsAny(words[0], "*/") {
			c.warn(`a number without a colon is read as a minute, so the schedule runs every hour; write a time of day as "02:00"`)
		}
	}
	return c.readFields(at[2], at[1], at[0], date[2], date[1], date[0])
}
