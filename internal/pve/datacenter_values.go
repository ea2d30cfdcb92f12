package pve

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/pve/config"
)

// What this file knows of datacenter.cfg is from pve-cluster 8.1.0 to 9.1.6, PVE/DataCenterConfig.pm and debian/changelog.

const defaultMACPrefix = "BC:24:11"

var numericParts = []string{
	"clone", "default", "migration", "move", "restore", "lower", "upper", "latitude", "longitude",
	"ha-auto-rebalance-threshold", "ha-auto-rebalance-hold-duration", "ha-auto-rebalance-margin",
}

// canonicalOption is the form in which values of a plain option are compared: Proxmox does not store all as they are given.
func canonicalOption(name, value string) string {
	switch {
	case name == "description":
		return strings.TrimRight(value, "\n")
	case name == "mac_prefix" && strings.EqualFold(value, defaultMACPrefix):
		return ""
	case name == "max_workers":
		return config.Number(value)
	case name == "registered-tags":
		return sortedTags(value)
	}
	return strings.TrimSpace(value)
}

// CanonicalParts returns the parts of an option in the form in which they are compared.
func (o DatacenterOption) CanonicalParts(parts map[string]string) map[string]string {
	out := maps.Clone(parts)
	if _, typed := o.Parts["type"]; typed && parts["type"] == "" && len(parts) > 0 {
		out["type"] = "secure"
	}
	for part, value := range parts {
		switch {
		case part == "user-allow-list":
			out[part] = sortedTags(value)
		case slices.Equal(o.Parts[part], onOff):
			out[part] = config.Flag(value)
		case slices.Contains(numericParts, part):
			out[part] = config.Number(value)
		}
	}
	return out
}

func sortedTags(tags string) string {
	return strings.Join(config.SplitList(tags), ";")
}

// EncodeConsent returns a consent text as it must be stored: pveproxy puts the value unescaped into a JavaScript string, and
// the login window decodes it as base64 (pve-manager 9.2.11, www/index.html.tpl and window/LoginWindow.js). A text that is
// encoded already, as in sites that were imported by earlier versions, is returned as it is.
func EncodeConsent(text string) string {
	if _, encoded := DecodeConsent(text); encoded {
		return text
	}
	return base64.StdEncoding.EncodeToString([]byte(text))
}

// DecodeConsent returns the text in a stored value. If the value is not base64 of readable text, it returns it with false.
func DecodeConsent(stored string) (string, bool) {
	raw, err := base64.StdEncoding.DecodeString(stored)
	unreadable := func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }
	if err != nil || base64.StdEncoding.EncodeToString(raw) != stored || !utf8.Valid(raw) || strings.ContainsFunc(string(raw), unreadable) {
		return stored, false
	}
	return string(raw), true
}

// Needs returns the newest feature that the wanted value uses, and its name; the name is "" if any version takes the value.
func (d DatacenterDiff) Needs() (string, Feature) {
	since := func(version string) Feature { return Feature{Package: "pve-cluster", Since: version} }
	o := datacenterOptions[d.Option]
	switch {
	case d.Want == "":
	case o.Since != "":
		return d.Option, since(o.Since)
	case d.Option == "mac_prefix" && len(d.Want)%3 == 1:
		return "a mac_prefix that ends in half a byte", since("9.1.2")
	case d.Option == "next-id":
		for _, part := range []string{"enforce", "unique"} {
			if config.ParseProperties(d.Want, "")[part] != "" {
				return "next-id." + part, EnforcedIDs
			}
		}
	case d.Option == "crs":
		parts := config.ParseProperties(d.Want, o.Bare)
		for _, part := range []string{"ha-auto-rebalance-threshold", "ha-auto-rebalance-margin"} {
			if n, err := strconv.ParseFloat(parts[part], 64); err == nil && n > 1 {
				return "crs." + part + " in percent (that version expects a fraction)", since("9.1.5")
			}
		}
		if parts["ha-auto-rebalance"] != "" {
			return "crs.ha-auto-rebalance", since("9.1.2")
		}
		if parts["ha"] == "dynamic" {
			return `crs.ha = "dynamic"`, since("9.1.2")
		}
	}
	return "", Feature{}
}

// Incomplete reports a part that Proxmox requires and the wanted value lacks.
func (d DatacenterDiff) Incomplete() error {
	var required []string
	switch {
	case d.Option == "location" && d.Want != "":
		required = []string{"latitude", "longitude"}
	case d.Option == "crs" && strings.Contains(d.Want, "ha-auto-rebalance-"):
		required = []string{"ha-auto-rebalance"}
	}
	for _, part := range required {
		if config.ParseProperties(d.Want, "")[part] == "" {
			return fmt.Errorf("%s would be %q, without the required property %s", d.Option, d.Want, part)
		}
	}
	return nil
}
