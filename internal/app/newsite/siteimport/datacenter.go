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
	if w.withholds("datacenter", "description", cty.StringVal(options["description"])) {
		delete(options, "description")
	}
	if len(options) == 0 {
		return
	}
	b := w.task("datacenter", "options")
	for _, name := range slices.Sorted(maps.Keys(options)) {
		option, known := pve.FindDatacenterOption(name)
		attribute, value := strings.ReplaceAll(name, "-", "_"), options[name]
		switch {
		case !known:
			w.note("datacenter option %s is not imported, because pxrun does not support it", name)
		case len(option.Parts) > 0:
			parts := map[string]cty.Value{}
			found := option.CanonicalParts(config.ParseProperties(value, option.Bare))
			for _, part := range slices.Sorted(maps.Keys(found)) {
				if err := option.CheckPart(part, found[part]); err != nil {
					w.note("datacenter option %s.%s is not imported: %v", name, part, err)
					continue
				}
				parts[part] = cty.StringVal(found[part])
			}
			b.SetAttributeValue(attribute, cty.ObjectVal(parts))
		case name == "consent-text":
			text, encoded := pve.DecodeConsent(value)
			if !encoded {
				w.note("datacenter option consent-text is not base64, so the web interface cannot show it; applying the site encodes the text")
			} else if pve.EncodeConsent(text) != value {
				text = value // the text itself looks like base64
			}
			set(b, attribute, text)
		case name == "console" && value == "applet":
			w.note("datacenter option \"console\" is not imported: its value is \"applet\", which Proxmox VE treats as \"html5\"")
		case name == "http_proxy" && secret.MaskURL(value) != value:
			const variable = pve.ProxyVariable
			w.env = append(w.env, variable+"="+value)
			w.root.AppendNewline()
			set(w.root.AppendNewBlock("secret", []string{name}).Body(), "env", variable)
			b.SetAttributeTraversal(attribute, traversal("secret", name))
			w.note(
				"datacenter option http_proxy contains a password, so the site reads it from $%s; "+
					"set that variable to the URL in /etc/pve/datacenter.cfg: %s", variable, secret.MaskURL(value))
		case name == "registered-tags":
			setList(b, attribute, config.SplitList(value))
		case name == "max_workers":
			if n, err := strconv.Atoi(value); err == nil {
				setInt(b, attribute, n)
			} else {
				w.note("datacenter option max_workers is not imported, because it is not a number")
			}
		default:
			set(b, attribute, value)
		}
	}
}
