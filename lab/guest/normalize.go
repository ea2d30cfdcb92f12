package guest

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"golang.org/x/crypto/ssh"
)

// storedTags are tags as the datacenter's tag-style has them stored (pve-guest-common 6.0.2, GuestHelpers.pm, get_unique_tags).
func storedTags(given string, style map[string]string) string {
	if style["case-sensitive"] != "1" {
		given = strings.ToLower(given)
	}
	var tags []string
	for _, tag := range perl.List(given) {
		if !slices.Contains(tags, tag) {
			tags = append(tags, tag)
		}
	}
	if style["ordering"] != "config" {
		slices.Sort(tags)
	}
	return cmp.Or(strings.Join(tags, ";"), " ")
}

// commentLines is a description as a config holds it, without the leading #.
func commentLines(description string) []string {
	var lines []string
	for line := range strings.Lines(description) {
		lines = append(lines, pvetool.EncodeText(strings.TrimSuffix(line, "\n")))
	}
	return lines
}

// bytesAsCharacters is what qm makes of a guest agent's output: it never decodes it, and then encodes it as UTF-8.
func bytesAsCharacters(output string) string {
	characters := make([]rune, len(output))
	for i := range len(output) {
		characters[i] = rune(output[i])
	}
	return string(characters)
}

// givenOptions are the options of a config among a call's parameters, as they are stored.
func (c *call) givenOptions() (map[string]string, error) {
	values := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(c.o.Values)) {
		if _, isOption := c.k.schema()[key]; isOption {
			values[key] = c.stored(key, c.o.Values[key])
		}
	}
	if disc, ok := values["cdrom"]; ok {
		values["ide2"] = strings.TrimSuffix(disc, ",media=cdrom") + ",media=cdrom"
		delete(values, "cdrom")
	}
	keys := pvetool.DecodeText(values["sshkeys"]) + "\n" + c.o.Values["ssh-public-keys"]
	for line := range strings.Lines(keys) {
		if _, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line)); err != nil && strings.TrimSpace(line) != "" {
			return values, errors.New("SSH public key validation error")
		}
	}
	return values, nil
}

var passwordHash = regexp.MustCompile(`^\$([156]|2[ay])(\$.+){2}`)

func (c *call) stored(key, value string) string {
	switch {
	case c.k.schema()[key].Kind == pvetool.Int:
		return strconv.Itoa(integer(value))
	case key == "tags":
		return storedTags(value, c.datacenter("tag-style"))
	case key == "description" && c.k == vm:
		return strings.TrimRight(value, " \t\n")
	case key == "vmgenid" && value == "1":
		return c.newUUID()
	case family(key) == "net":
		return c.storedNIC(c.k, value)
	case c.k == ct && (key == "nameserver" || key == "searchdomain"):
		return strings.Join(perl.List(value), " ")
	}
	return value
}

// hashed is a password as a change stores it. A creation stores it as it is given.
func (h *Host) hashed(password string) string {
	if passwordHash.MatchString(password) {
		return password
	}
	salt := h.newUUID()[:8]
	return machine.SHA256Crypt(password, salt)
}

// pinnedMachine is the machine type with the version that Windows gets, or "" if it stays as it is.
func (h *Host) pinnedMachine(ostype, machine string) string {
	chipset := map[string]string{"": "i440fx", "pc": "i440fx", "q35": "q35"}[machine]
	if chipset == "" || !strings.HasPrefix(ostype, "w") {
		return ""
	}
	return "pc-" + chipset + "-" + h.qemuVersion()
}

// storedNIC is a network card in its normal form. One without a MAC address gets a new one.
func (a *actor) storedNIC(k *kind, value string) string {
	opts := pvecfg.Properties(value)
	if k == ct {
		if opts["type"] = "veth"; opts["hwaddr"] == "" {
			opts["hwaddr"] = a.newMAC()
		}
		return printProperties("name="+opts["name"], opts, "name")
	}
	model, mac := cmp.Or(opts[""], opts["model"]), opts["macaddr"]
	for name := range strings.SplitSeq(nicModels, "|") {
		if opts[name] != "" {
			model, mac = name, opts[name]
		}
	}
	if mac == "" {
		mac = a.newMAC()
	}
	return printProperties(model+"="+mac, opts, "model", "macaddr", model)
}

// printProperties writes first, then the other properties in order, with booleans as 0 and 1.
func printProperties(first string, opts map[string]string, skip ...string) string {
	parts := []string{first}
	for _, key := range slices.Sorted(maps.Keys(opts)) {
		if key != "" && !slices.Contains(skip, key) {
			value, _ := pvetool.Option{Kind: deviceProperties[key].Kind}.Normalise(opts[key])
			parts = append(parts, key+"="+value)
		}
	}
	return strings.Join(parts, ",")
}

// random is the next of a sequence that is the same in every lab.
func (h *Host) random() [sha256.Size]byte {
	return sha256.Sum256(fmt.Append(nil, h.w.draws.Add(1)))
}

func (h *Host) newMAC() string {
	r := h.random()
	return fmt.Sprintf("BC:24:11:%02X:%02X:%02X", r[0], r[1], r[2])
}

func (h *Host) newUUID() string {
	r := h.random()
	return fmt.Sprintf("%x-%x-%x-%x-%x", r[:4], r[4:6], r[6:8], r[8:10], r[10:16])
}

// shown are options as the API gives them.
func (k *kind) shown(values map[string]string) pvetool.Object {
	o := pvetool.Object{}
	var raw [][]string
	for _, key := range slices.Sorted(maps.Keys(values)) {
		switch value := values[key]; {
		case strings.HasPrefix(key, "lxc."):
			for line := range strings.SplitSeq(value, "\n") {
				raw = append(raw, []string{key, line})
			}
			o["lxc"] = raw
		case key == "cipassword":
			o[key] = hiddenPassword
		case k.schema()[key].Kind != pvetool.String:
			o[key] = integer(value)
		default:
			o[key] = value
		}
	}
	return o
}

const hiddenPassword = "**********"

// description is as the API gives it: a container's keeps its last line end.
func (c *Config) description(k *kind) string {
	text := pvetool.DecodeText(strings.Join(c.Description, "\n"))
	if k == ct {
		return text + "\n"
	}
	return strings.TrimRight(text, " \t\n")
}
