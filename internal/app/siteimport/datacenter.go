package siteimport

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/zclconf/go-cty/cty"
)

// datacenter writes the options of datacenter.cfg.
func (w *writer) datacenter() {
	options := pve.ParseDatacenter(w.Options)
	if len(options) == 0 {
		return
	}
	b := w.task("datacenter", "options")
	for _, name := range slices.Sorted(maps.Keys(options)) {
		option, known := pve.FindDatacenterOption(name)
		attribute, value := strings.ReplaceAll(name, "-", "_"), options[name]
		switch {
		case !known:
			w.note("option %s of the datacenter is not known to pxrun; it is left alone", name)
		case len(option.Parts) > 0:
			parts := map[string]cty.Value{}
			found := option.CanonicalParts(config.ParseProperties(value, option.Bare))
			for _, part := range slices.Sorted(maps.Keys(found)) {
				if err := option.CheckPart(part, found[part]); err != nil {
					w.note("%s.%s of the datacenter is left alone: %v", name, part, err)
					continue
				}
				parts[part] = cty.StringVal(found[part])
			}
			b.SetAttributeValue(attribute, cty.ObjectVal(parts))
		case name == "consent-text":
			text, encoded := pve.DecodeConsent(value)
			if !encoded {
				w.note("consent-text of the datacenter is not base64, so the web interface cannot show it; applying the site fixes that")
			} else if pve.EncodeConsent(text) != value {
				text = value // the text itself looks like base64
			}
			set(b, attribute, text)
		case name == "console" && value == "applet":
			w.note("console of the datacenter is applet, which Proxmox VE reads as html5; it is left alone")
		case name == "http_proxy" && secret.MaskURL(value) != value:
			const variable = "PVE_HTTP_PROXY"
			w.env = append(w.env, variable+"="+value)
			w.root.AppendNewline()
			set(w.root.AppendNewBlock("secret", []string{name}).Body(), "env", variable)
			b.SetAttributeTraversal(attribute, traversal("secret", name))
			w.note("http_proxy of the datacenter contains a password, so the site reads it from $%s; set that to the URL in /etc/pve/datacenter.cfg: %s", variable, secret.MaskURL(value))
		case name == "registered-tags":
			setList(b, attribute, config.SplitList(value))
		case name == "max_workers":
			if n, err := strconv.Atoi(value); err == nil {
				setInt(b, attribute, n)
			} else {
				w.note("max_workers of the datacenter is not a number; it is left alone")
			}
		default:
			set(b, attribute, value)
		}
	}
}
