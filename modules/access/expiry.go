package access

import (
	"fmt"
	"math"
	"net/url"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// The field expire is a date in tasks, plans and imports. Only the API has seconds.

const never = "never"

// expirySeconds reads an expiry; 0 is never.
func expirySeconds(text string) (int64, error) {
	if text == "" || text == never {
		return 0, nil
	}
	for _, layout := range []string{time.DateOnly, time.RFC3339} {
		if t, err := time.Parse(layout, text); err == nil && t.Unix() > 0 {
			return t.Unix(), nil
		}
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n > lastDate {
		return n, nil
	}
	return 0, fmt.Errorf(`%q is not a date after 1970: write "2030-01-31", "2030-01-31T18:00:00+01:00" or "never"`, text)
}

// lastDate is the end of the year 9999. What is later, such as milliseconds given by mistake, stays a number.
const lastDate = 253402300799

func expiryText(seconds int64) string {
	switch t := time.Unix(seconds, 0).UTC(); {
	case seconds == 0:
		return never
	case seconds > lastDate:
		return strconv.FormatInt(seconds, 10)
	case seconds%(24*60*60) == 0:
		return t.Format(time.DateOnly)
	default:
		return t.Format(time.RFC3339)
	}
}

func checkExpiry(text *string) error {
	if text == nil {
		return nil
	}
	_, err := expirySeconds(*text)
	return schema.At("expires", err)
}

// validUntil is the last second of an object.
func validUntil(values object.Values) int64 {
	if seconds, _ := expirySeconds(values["expire"]); seconds > 0 { // arguments are validated, answers converted
		return seconds
	}
	return math.MaxInt64
}

// normalExpiry spells a declared expiry as the lists do.
func normalExpiry[A any](_ A, o object.Object) []object.Object {
	if text, declared := o.Values["expire"]; declared {
		seconds, _ := expirySeconds(text) // validated
		o.Values["expire"] = expiryText(seconds)
	}
	return []object.Object{o}
}

// listedExpiry converts the seconds of an answer.
func listedExpiry(values object.Values) object.Values {
	seconds, _ := strconv.ParseInt(values["expire"], 10, 64) // 0 if it is not set
	values["expire"] = expiryText(seconds)
	return values
}

// sendExpiry converts the parameter of a call.
func sendExpiry(params url.Values) {
	if params.Has("expire") {
		seconds, _ := expirySeconds(params.Get("expire")) // validated
		params.Set("expire", strconv.FormatInt(seconds, 10))
	}
}

// refuseExpired refuses to create what could never be used. An expiry that has passed and is not declared is a finding.
func refuseExpired(s *reconcile.Session, step reconcile.Step) error {
	now := s.Target.WallTime().Unix()
	if _, declared := step.Want.Values["expire"]; !declared && !step.Want.Absent && validUntil(step.Have) < now {
		s.Target.Output().Found(finding.Finding{
			Subject: step.Want.Key, State: finding.Disabled,
			Text: step.Want.Key + " expired on " + step.Have["expire"], Fix: `set expires = "never" to remove the expiry`,
		})
	}
	if step.Action != module.Create || validUntil(step.Want.Values) >= now {
		return nil
	}
	if depends.InRecovery(s.Target) { // it comes back as it was
		return nil
	}
	return s.Refuse("the expiry date is in the past: "+step.Want.Values["expire"], "an expiry in the future",
		`set a later date, or ensure = "absent"`)
}
