package guest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/diskkey"
)

// Set wants options to have these values, now or pending. An empty value wants the option absent.
type Set map[string]string

var (
	optionName = lazy.Compile(`^[a-z][a-z0-9_-]*$`)
	macAddress = lazy.Compile(`^(?:[0-9A-Fa-f]{2}:){5}[0-9A-Fa-f]{2}$`)
	// unsettable are parameters that are no options, bypass a guard, or are not stored as they are given.
	unsettable = strings.Fields("delete revert force digest skiplock lock template vmstate cdrom cipassword sshkeys")
)

// Decide implements Operation.
func (s Set) Decide(d Detail) (*Step, error) {
	step := &Step{Argv: d.command("set"), Before: map[string]string{}, After: map[string]string{}}
	var changed, removed []string
	for _, key := range slices.Sorted(maps.Keys(s)) {
		isDrive := diskkey.Is(key)
		switch {
		case !optionName.MatchString(key):
			return nil, fmt.Errorf("invalid option name %q", key)
		case s.meansMedium(key, d):
			return nil, fmt.Errorf(`to eject or insert an ISO, set %s to "none,media=cdrom" or "STORAGE:iso/FILE,media=cdrom"`, driveOf(key))
		case slices.Contains(unsettable, key), isDrive && !s.changesMedium(key, d):
			return nil, fmt.Errorf("%s cannot be set safely and repeatably; run `%s set` on the guest's host instead", key, d.Kind.Tool())
		case sameOption(key, s[key], d.Options[key]):
			continue
		case s[key] == "":
			removed = append(removed, key)
		default:
			if err := s.mistakenUnit(key, d); err != nil {
				return nil, err
			}
			step.After[key] = keepMAC(key, s[key], d.Options[key])
			step.Argv = append(step.Argv, "--"+key+"="+step.After[key])
		}
		changed = append(changed, key)
		if old, ok := d.Options[key]; ok {
			step.Before[key] = old
		}
	}
	if len(changed) == 0 {
		return nil, nil
	}
	if len(removed) > 0 {
		step.Argv = append(step.Argv, "--delete="+strings.Join(removed, ","))
	}
	step.Summary = fmt.Sprintf("set %s of %s", strings.Join(changed, ", "), d)
	return step, d.Busy()
}

// sizeParts are the options that take MiB, with the sub-option that holds the number.
var sizeParts = map[string]string{
	"memory": "current", "balloon": "", "swap": "", "numa": "memory", "ivshmem": "size", "vga": "memory",
}

// mostMiB is 8 TiB. A larger number is a size in bytes, as Guest.Memory has it.
const mostMiB = 1 << 23

// mistakenUnit refuses a value that looks like one of the guest's fields where the option counts differently.
func (s Set) mistakenUnit(key string, d Detail) error {
	if part, sized := sizeParts[strings.TrimRight(key, "0123456789")]; sized {
		parts := config.ParseProperties(s[key], "")
		if n, err := strconv.ParseFloat(cmp.Or(parts[part], parts[""]), 64); err == nil && n >= mostMiB {
			return fmt.Errorf("%s is set in MiB, and %.0f MiB is too large. If you used a guest's \"memory\" field, which is in bytes, divide it by "+
				"1024 * 1024. If the size is intended, run `%s set` on the guest's host", key, n, d.Kind.Tool())
		}
	}
	sockets := number(d.Options["sockets"], 1)
	if _, named := s["sockets"]; key == "cores" && sockets > 1 && !named && number(s[key], 1) > number(d.Options[key], 1) {
		return fmt.Errorf("cores is set per socket, but the \"cores\" field that you read from a guest is the total of all sockets: "+
			"%s has %d sockets and would get "+
			"%d vCPUs; set sockets in the same call to confirm this number", d, sockets, sockets*number(s[key], 1))
	}
	return nil
}

// Predict implements Operation.
func (s Set) Predict(d Detail) Detail {
	d.Options = maps.Clone(d.Options)
	maps.Copy(d.Options, s)
	maps.DeleteFunc(d.Options, func(_, value string) bool { return value == "" })
	d.plain(d.Options)
	return d
}

// Pending lists those of the options that wait for the guest's next start.
func (s Set) Pending(d Detail) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(key string) bool { return d.Current[key] == d.Options[key] })
}

// sameOption reports whether Proxmox VE would store want as have.
func sameOption(key, want, have string) bool {
	switch {
	case key == "tags": // lower case unless the datacenter's tag-style says otherwise
		stored := config.SplitList(have)
		return slices.Equal(config.SplitList(want), stored) || slices.Equal(config.SplitList(strings.ToLower(want)), stored)
	case key == "description" || key == "args":
		return strings.TrimSpace(want) == strings.TrimSpace(have)
	case key == "nameserver" || key == "searchdomain":
		words := strings.NewReplacer(",", " ", ";", " ")
		return slices.Equal(strings.Fields(words.Replace(want)), strings.Fields(words.Replace(have)))
	case opticalBus.MatchString(key):
		return have != "" && maps.Equal(driveProperties(want), driveProperties(have))
	case netKey.MatchString(key):
		wanted, stored := cardProperties(want), cardProperties(have)
		if wanted["mac"] == "" {
			delete(stored, "mac")
		}
		return maps.Equal(wanted, stored)
	}
	return slices.Equal(slices.Sorted(strings.SplitSeq(want, ",")), slices.Sorted(strings.SplitSeq(have, ",")))
}

// cardProperties reads a network card in any of its spellings. Its address is under "mac".
func cardProperties(value string) map[string]string {
	card := map[string]string{}
	for key, v := range config.ParseProperties(value, "model") {
		switch {
		case key == "type" && v == "veth":
		case key == "hwaddr" || key == "macaddr":
			card["mac"] = strings.ToUpper(v)
		case macAddress.MatchString(v):
			card["model"], card["mac"] = key, strings.ToUpper(v)
		default:
			card[key] = v
		}
	}
	return card
}

// keepMAC gives a network card without an address the one it has: Proxmox VE would generate another.
func keepMAC(key, want, have string) string {
	old := cardProperties(have)
	switch {
	case !netKey.MatchString(key) || old["mac"] == "" || cardProperties(want)["mac"] != "":
		return want
	case old["model"] == "":
		return want + ",hwaddr=" + old["mac"]
	}
	return want + ",macaddr=" + old["mac"]
}
