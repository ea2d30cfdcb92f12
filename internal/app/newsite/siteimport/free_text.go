package siteimport

import (
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/zclconf/go-cty/cty"
)

// A site is meant for git. People keep passwords in notes, command lines and URLs, where no pattern can recognize them.
// So an import leaves such free text out unless it is asked for. A task does not change a field that it omits.

var (
	// freeNames are the arguments and options that are free text in any module.
	freeNames = []string{"comment", "description", "notes"}
	// freeNamesOf are further ones, by module.
	freeNamesOf = map[string][]string{
		"notification_target": {"url", "headers", "body"},
		"metric_server":       {"otel-resource-attributes"},
		"network":             {"pre-up", "up", "post-up", "pre-down", "down", "post-down"},
		"user":                {"keys"},
	}
	guestKinds = map[string]guest.Kind{"vm": guest.VM, "container": guest.CT}

	// onlyTemplates matches a text that has nothing but placeholders, punctuation and perhaps a server's address.
	onlyTemplates = lazy.Compile(`^(?:https?://[^/@{]+)?(?:\{\{ *[\w .-]+\}\}|[ /:,()-])*$`)
	contentType   = lazy.Compile(`^[a-z]+/[a-z.+-]+$`)
)

// isFreeText reports whether an argument of a module, or a key of its options, may hide a password.
func isFreeText(module, name string, value cty.Value) bool {
	kind, isGuest := guestKinds[module]
	switch {
	case module == "realm" && name == "comment": // the login page shows it to everybody
		return false
	case module == "realm" && name == "tfa":
		return value.Type() == cty.String && strings.Contains(value.AsString(), "key=")
	case module == "storage" && name == "mount_options":
		return snapshot.HasCredentials(value.AsString())
	case isGuest && guest.IsFreeText(kind, name):
	case !slices.Contains(freeNames, name) && !slices.Contains(freeNamesOf[module], name):
		return false
	}
	if value.Type() == cty.String {
		return !onlyTemplates.MatchString(value.AsString())
	}
	if name == "headers" {
		for header, text := range value.AsValueMap() {
			isType := strings.EqualFold(header, "Content-Type") && contentType.MatchString(text.AsString())
			if !isType && !onlyTemplates.MatchString(strings.TrimPrefix(text.AsString(), "Bearer")) {
				return true
			}
		}
		return false
	}
	return true
}

// withholds reports whether a value is left out, and remembers that for noteFreeText.
func (w *writer) withholds(module, name string, value cty.Value) bool {
	if w.WithFreeText || !isFreeText(module, name, value) {
		return false
	}
	if w.withheld == nil {
		w.withheld = map[string][]string{}
	}
	if !slices.Contains(w.withheld[name], module) {
		w.withheld[name] = append(w.withheld[name], module)
	}
	return true
}

// imported returns a text, or "" if it is left out.
func (w *writer) imported(module, name, text string) string {
	if w.withholds(module, name, cty.StringVal(text)) {
		return ""
	}
	return text
}

// setText sets an argument unless its text is empty or left out.
func (w *writer) setText(b *hclwrite.Body, module, name, text string) {
	if w.imported(module, name, text) != "" {
		set(b, name, text)
	}
}

// taskWithoutFreeText returns the arguments that a task gets. They are nil if nothing is left to declare.
func (w *writer) taskWithoutFreeText(module string, args []object.Arg) []object.Arg {
	kept, changed := w.withoutFreeText(module, args)
	if changed && module == "firewall" { // its task declares the whole file
		at := slices.IndexFunc(kept, func(arg object.Arg) bool { return arg.Name == "enabled" })
		kept = slices.Insert(kept, at+1, object.Arg{Name: "keep_comments", Value: cty.True})
	}
	if !changed {
		return args
	}
	// A guest's task reports undeclared options as drift.
	at := slices.IndexFunc(kept, func(arg object.Arg) bool { return arg.Name == "other_devices" })
	if known := lists.Without(optionNames(args), optionNames(kept)...); at >= 0 && len(known) > 0 {
		kept = slices.Insert(kept, at+1, object.Arg{Name: "known_options", Value: object.Texts(known)})
	}
	return kept
}

// optionNames lists the keys in a task's "options" and "lxc".
func optionNames(args []object.Arg) (names []string) {
	for _, arg := range args {
		if arg.Name == "options" || arg.Name == "lxc" {
			for key := range arg.Value.AsValueMap() {
				names = append(names, optionName(arg.Name, key))
			}
		}
	}
	slices.Sort(names)
	return names
}

func (w *writer) withoutFreeText(module string, args []object.Arg) (kept []object.Arg, changed bool) {
	for _, arg := range args {
		var isChanged bool
		switch {
		case arg.Block != nil:
			block := *arg.Block
			block.Args, isChanged = w.withoutFreeText(module, block.Args)
			arg.Block = &block
		case module == "firewall" && arg.Name == "entries":
			arg.Value, isChanged = w.withoutEntryComments(arg.Value)
		case arg.Name == "options" || arg.Name == "lxc":
			options := arg.Value.AsValueMap()
			maps.DeleteFunc(options, func(key string, value cty.Value) bool { return w.withholds(module, optionName(arg.Name, key), value) })
			if isChanged = len(options) < arg.Value.LengthInt(); isChanged && len(options) == 0 {
				changed = true
				continue
			}
			arg.Value = cty.ObjectVal(options)
		case w.withholds(module, arg.Name, arg.Value):
			changed = true
			continue
		}
		kept, changed = append(kept, arg), changed || isChanged
	}
	return kept, changed
}

// optionName is the name that Proxmox VE has for a key of a map.
func optionName(argument, key string) string {
	if argument == "lxc" {
		return "lxc." + strings.TrimPrefix(key, "lxc.")
	}
	return key
}

func (w *writer) withoutEntryComments(entries cty.Value) (_ cty.Value, changed bool) {
	var lines []string
	for _, line := range entries.AsValueSlice() {
		entry := firewall.ParseEntry(line.AsString())
		if w.withholds("firewall", "comment", cty.StringVal(entry.Comment)) {
			entry.Comment, changed = "", true
		}
		lines = append(lines, entry.String())
	}
	return object.Texts(lines), changed
}

// noteFreeText names all fields that were left out, in one note.
func (w *writer) noteFreeText() {
	var fields []string
	for _, name := range slices.Sorted(maps.Keys(w.withheld)) {
		fields = append(fields, name+" ("+strings.Join(slices.Sorted(slices.Values(w.withheld[name])), ", ")+")")
	}
	if fields != nil {
		w.note("not imported, because free text may contain passwords: %s; these fields stay unchanged. Use --free-text to import them",
			strings.Join(fields, ", "))
	}
}
