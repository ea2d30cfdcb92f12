package interfaces

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/config"
)

var (
	validName = lazy.Compile(`^[A-Za-z][A-Za-z0-9_.-]{0,14}$`)
	validKey  = lazy.Compile(`^[a-z][a-z0-9_-]*$`)
	// validPort allows for alternative names, which may be longer.
	validPort = lazy.Compile(`^[A-Za-z][A-Za-z0-9_.-]{0,126}$`)
)

// Validate finds what is wrong with a declaration on any node.
func (d Declared) Validate() error {
	if err := d.validateName(); err != nil {
		return err
	}
	if d.Comment != nil && !oneLine(*d.Comment) {
		return errors.New("the comment must be one line, without a backslash at its end")
	}
	for _, f := range []Family{d.V4, d.V6} {
		if f.Address != nil && !f.Address.IsValid() && f.Gateway != nil && f.Gateway.IsValid() {
			return errors.New("a gateway needs an address")
		}
	}
	if d.Ports != nil {
		for i, port := range *d.Ports {
			if !validPort.MatchString(port) || port == "none" || port == d.Name || slices.Index(*d.Ports, port) < i {
				return fmt.Errorf("%q cannot be a port here: list only other interfaces, without duplicates", port)
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(d.Options)) {
		if err := d.validateOption(key); err != nil {
			return err
		}
	}
	return nil
}

func oneLine(text string) bool {
	return !strings.ContainsFunc(text, unicode.IsControl) && !strings.HasSuffix(text, `\`)
}

func (d Declared) validateName() error {
	byName := (&File{}).read(d.Name).Kind
	parent, tag := vlanOf(d.Name, d.Parent, fmt.Sprint(d.Tag))
	switch {
	case !validName.MatchString(d.Name) && (d.Kind != NIC || !validPort.MatchString(d.Name)) || d.Name == "lo":
		return fmt.Errorf("%q is not a valid interface name: use at most 15 letters, digits and the characters _ . -", d.Name)
	case byName != NIC && byName != d.Kind:
		return fmt.Errorf("%s is the name of a %s: use a %[2]s block", d.Name, byName)
	case d.Kind == Bond && byName != Bond:
		return fmt.Errorf("%s is not a bond name that Proxmox VE accepts: call it bond0, bond1 and so on", d.Name)
	case d.Kind != VLAN || d.Absent:
	case !validPort.MatchString(parent):
		return fmt.Errorf("%s needs a \"parent\" argument, or a name such as bond0.20", d.Name)
	case tag < 1 || tag > 4094:
		return fmt.Errorf("%s needs a tag from 1 to 4094", d.Name)
	case d.Parent != "" && d.Parent != parent || d.Tag != 0 && d.Tag != tag:
		return fmt.Errorf("the name %s means tag %d on %s: omit the \"parent\" and \"tag\" arguments, or choose another name", d.Name, tag, parent)
	}
	return nil
}

func (d Declared) validateOption(key string) error {
	value, mode := d.Options[key], d.Options["bond-mode"]
	lines := config.Repeated(value)
	switch {
	case !validKey.MatchString(key) || endsStanza(keyOf(key)):
		return fmt.Errorf("%q is not an interface option", key)
	case lines.IsList() && slices.Contains(lines.Values(), ""):
		return fmt.Errorf("the option %s has an empty element: to remove all lines of the option, use []", key)
	case slices.ContainsFunc(lines.Values(), func(v string) bool { return !oneLine(v) }):
		return fmt.Errorf("the option %s must be one line, without a backslash at its end", key)
	case value == "":
	case key == "bond-primary" && mode != "active-backup":
		return errors.New(`the argument "primary" needs mode = "active-backup"`)
	case key == "bond-primary" && (d.Ports == nil || !slices.Contains(*d.Ports, value)):
		return fmt.Errorf("the primary %s is not among the members of the bond", value)
	case key == "bond-xmit-hash-policy" && mode != "802.3ad" && mode != "balance-xor":
		return errors.New(`hash_policy needs mode = "lacp" or "balance-xor"`)
	}
	return nil
}

// Respell gives each NIC the name by which the configuration knows it, if it is declared by another of its names.
func Respell(declared []Declared, c Config, links Links) []Declared {
	spell := func(name string) string {
		l, running := links.Get(name)
		if _, known := c.Get(name); known || !running {
			return name
		}
		for _, other := range l.names() {
			if _, known := c.Get(other); known {
				return other
			}
		}
		for _, d := range declared { // the file has none of its names, so its first block decides
			if slices.Contains(l.names(), d.Name) {
				return d.Name
			}
		}
		return name
	}
	out := slices.Clone(declared)
	for i, d := range out {
		out[i].Name, out[i].Parent = spell(d.Name), spell(d.Parent)
		if d.Ports != nil {
			ports := make([]string, len(*d.Ports))
			for n, port := range *d.Ports {
				ports[n] = spell(port)
			}
			out[i].Ports = &ports
		}
		if primary := d.Options["bond-primary"]; primary != "" {
			out[i].Options = maps.Clone(d.Options)
			out[i].Options["bond-primary"] = spell(primary)
		}
	}
	return out
}
