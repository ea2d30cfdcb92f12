package access

import (
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
)

const syncDefaults = "sync-defaults-options"

// diffRealm compares a realm by what its deprecated options mean. Without a mode, secure 1 stands for ldaps.
func diffRealm(have, want object.Values) []object.Difference {
	have = maps.Clone(have)
	secure, declared := want["secure"]
	if !declared {
		secure = have["secure"]
	}
	if want["mode"] != "" && have["mode"] == "" && config.Bool(secure) {
		have["mode"] = "ldaps"
	}
	if currentSyncOptions(have[syncDefaults]) == currentSyncOptions(want[syncDefaults]) {
		have[syncDefaults] = want[syncDefaults]
	}
	fields := slices.Concat(object.FieldsOf[realmArgs](), lists.Map(realmOptions, object.Tagged))
	return fields.Diff(have, want)
}

// currentSyncOptions replaces full and purge by remove-vanished, as Proxmox VE does when it stores them.
func currentSyncOptions(text string) string {
	options := config.ParseProperties(text, "")
	vanished := object.Field{}.Elements(options["remove-vanished"])
	if len(vanished) == 0 {
		if config.Bool(options["full"]) {
			vanished = append(vanished, "entry", "properties")
		}
		if config.Bool(options["purge"]) {
			vanished = append(vanished, "acl")
		}
	}
	delete(options, "full")
	delete(options, "purge")
	if len(vanished) > 0 {
		slices.Sort(vanished)
		options["remove-vanished"] = strings.Join(vanished, ";")
	}
	return config.FormatProperties(options)
}

// omitSecure lets an import write mode instead of secure.
func omitSecure(_ string, have object.Values) (notes []string) {
	if have["mode"] == "" && config.Bool(have["secure"]) {
		have["mode"] = "ldaps"
	}
	delete(have, "secure")
	return nil
}
