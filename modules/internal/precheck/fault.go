package precheck

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// fault is what a node has against a parameter, or without a name against the whole call.
type fault struct {
	call       request
	name, text string
	// known are the parameters of the call if it lacks this one, and else the keys of its property string.
	known []string
}

const undefined = "property is not defined in schema"

var (
	unknownKey = lazy.Compile(`([^\s.]+): ` + undefined + ` and the schema does not allow additional properties`)
	notAmong   = lazy.Compile(`value '(.*?)' does not have a value in the enumeration '(.*?)'`)
	preamble   = lazy.Compile(`^(invalid format - )?(format error )?`)
	// booleanAsWord is refused by pveproxy alone. The call is then repeated with pvesh.
	booleanAsWord = lazy.Compile(`^type check \('boolean'\) failed - got '(?i:yes|no|on|off|true|false)'`)
	// proxmoxPackage matches the packages that bring parts of the API.
	proxmoxPackage = lazy.Compile(`pve|proxmox|qemu-server`)
)

// harmless reports whether the real call will not have the fault.
func (f fault) harmless(partial bool) bool {
	return booleanAsWord.MatchString(f.text) ||
		partial && (f.name == "" || strings.HasPrefix(f.text, "property is missing"))
}

// mayPass is why the node may judge otherwise when the task's turn comes; "" if it will not.
func mayPass(f fault, earlier forecast.Earlier) string {
	if earlier.May(forecast.Upgrades) || earlier.Some(func(c forecast.Change) bool {
		packages, _ := forecast.Value[forecast.Packages](c)
		return slices.ContainsFunc(slices.Collect(maps.Keys(packages)), proxmoxPackage.MatchString)
	}) {
		return "an earlier task installs packages of Proxmox VE"
	}
	if strings.Contains(f.text, "Custom cputype") && (earlier.Awaits(forecast.Opaque|forecast.Files|forecast.CallsAPI) ||
		earlier.Some(func(p forecast.Change) bool { return p.Imperative }) ||
		earlier.Brings(forecast.Need{Thing: forecast.CPUModel})) {
		return "an earlier task may add the CPU model"
	}
	return ""
}

// subject names what is refused, without its value.
func (f fault) subject() string { return cmp.Or(f.name, f.call.Method+" "+f.call.Path) }

// saw says what is wrong, and suggests what was meant.
func (f fault) saw() string {
	text := preamble.ReplaceAllString(strings.Join(strings.Fields(f.text), " "), "")
	switch key := unknownKey.FindStringSubmatch(text); {
	case f.name == "":
		return "the API has no " + f.subject()
	case strings.HasPrefix(text, undefined):
		if hint := suggestion(f.name, f.known); hint != "" {
			return "unknown key " + f.name + hint
		}
		return "this object has no option " + f.name
	case strings.HasPrefix(text, "unexpected property"):
		return fmt.Sprintf("the type %s has no option %s", cmp.Or(f.call.Params.Get("type"), f.call.Type), f.name)
	case strings.HasPrefix(text, "property is missing"):
		return "the option " + f.name + " is missing"
	case key != nil:
		return fmt.Sprintf("%s has the unknown key %s%s", f.name, key[1], suggestion(key[1], f.known))
	}
	if word := notAmong.FindStringSubmatch(text); word != nil {
		among := strings.Split(word[2], ", ")
		text = strings.Replace(text, word[0], fmt.Sprintf("%q is not one of %s", word[1], word[2]), 1) + suggestion(word[1], among)
	}
	if strings.HasPrefix(text, f.name+".") { // it is about a key, and says so
		return text
	}
	return f.name + ": " + text
}

func suggestion(given string, among []string) string {
	if hint := diag.DidYouMean(given, among); hint != "" {
		return "." + hint
	}
	return ""
}

// refusal has a line for each fault, and for each wrong key of a property string.
func refusal(gate string, faults []fault) *module.Refusal {
	var saw []string
	for _, f := range faults {
		texts := []string{f.text}
		if _, keys, found := strings.Cut(f.text, "format error\n"); found {
			texts = slices.Sorted(strings.Lines(strings.TrimSpace(keys)))
		}
		for _, f.text = range texts {
			saw = append(saw, f.saw())
		}
	}
	return &module.Refusal{
		Gate: gate, Saw: strings.Join(saw, "\n"), Want: "options that the node's API accepts",
		Look: fmt.Sprintf("pvesh usage %s --verbose", faults[0].call.Path),
		Fix:  "correct the task; if the task needs a newer Proxmox VE, upgrade the nodes first",
	}
}
