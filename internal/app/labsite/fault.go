package labsite

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/lab"
)

// faultPart is the beginning of a part of --fault that is not part of the value before it: phases have colons, too.
var faultPart = lazy.Compile(`^(value|match|phase|package|nth|chance|after)=|^every$`)

// ParseFault reads KIND:HOST[:VALUE][:WHEN…].
func ParseFault(text string) (lab.Fault, error) {
	words := strings.Split(text, ":")
	f := lab.Fault{Kind: words[0]}
	if f.Kind == "" {
		return f, fmt.Errorf("the fault kind is missing")
	}
	var parts []string
	for i, word := range words[1:] {
		switch {
		case faultPart.MatchString(word) || len(parts) == 0 && i > 0:
			parts = append(parts, word)
		case i == 0:
			f.Target = word
		default:
			parts[len(parts)-1] += ":" + word
		}
	}
	for i, part := range parts {
		key, value, _ := strings.Cut(part, "=")
		if !faultPart.MatchString(part) {
			if i > 0 || f.Value != "" {
				return f, fmt.Errorf("invalid option %q", part)
			}
			key, value = "value", part
		}
		if err := setFault(&f, key, value); err != nil {
			return f, err
		}
	}
	return f, nil
}

func setFault(f *lab.Fault, key, value string) (err error) {
	switch key {
	case "value":
		f.Value = value
	case "match":
		f.Match = value
	case "phase":
		f.Phase = value
	case "package":
		f.Package = value
	case "every":
		f.Every = true
	case "nth":
		f.Nth, err = strconv.Atoi(value)
	case "chance":
		f.Chance, err = strconv.ParseFloat(value, 64)
	case "after":
		if f.After, err = input.Duration(value); f.After < 0 {
			return fmt.Errorf("%s=%s must not be negative", key, value)
		}
	}
	if err != nil {
		return fmt.Errorf("invalid option %s=%s", key, value)
	}
	return nil
}

// CheckFault explains what is easily mistaken, and respells a duration for the lab, which checks the rest.
// sitePaths are for the command that an error suggests.
func CheckFault(f *lab.Fault, sitePaths []string) error {
	var kinds []string
	for _, k := range lab.FaultKinds() {
		kinds = append(kinds, k.Name)
		if k.Name == f.Kind && strings.Contains(k.Value, "duration") {
			if d, err := input.Duration(f.Value); err == nil { // the lab knows only Go's spelling, and reports the rest
				f.Value = inGoSpelling(f.Value, d)
			}
		}
	}
	switch {
	case !slices.Contains(kinds, f.Kind):
		return controller.Invalid("there is no fault %q.%s\nSee: pxrun lab fault list", f.Kind, diag.DidYouMean(f.Kind, kinds))
	case f.Kind == "partition" && f.Value == "":
		groups := f.Target
		if !strings.Contains(groups, "|") {
			groups = "pve1,pve2|pve3"
		}
		files := ""
		for _, p := range sitePaths {
			files += " -i " + shellescape.Quote(p)
		}
		return controller.Invalid(
			"the fault \"partition\" needs a value with groups of hosts, separated by |\nWrite: pxrun lab fault add%s partition --value %s", files, shellescape.Quote(groups))
	}
	return nil
}

func inGoSpelling(text string, d time.Duration) string {
	if _, err := time.ParseDuration(text); err == nil {
		return text
	}
	return d.String()
}
