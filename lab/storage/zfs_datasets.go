package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// zfsProperty has a default and a pattern of its values. Its traits are: inherited, once (only at creation), for file
// systems, for volumes.
type zfsProperty struct{ normal, values, traits string }

const (
	onOff    = "on|off"
	someSize = `(?i)none|(\d*\.?\d+)(b|([kmgtpe])(i?b)?)?`
)

var zfsProperties = map[string]zfsProperty{
	"aclinherit": {"restricted", "discard|noallow|restricted|passthrough(-x)?", "if"},
	"aclmode":    {"discard", "discard|groupmask|passthrough|restricted", "if"},
	"acltype":    {"off", "off|nfsv4|posix(acl)?|noacl", "if"}, "xattr": {"on", "on|off|dir|sa", "if"},
	"atime": {"on", onOff, "if"}, "relatime": {"on", onOff, "if"}, "devices": {"on", onOff, "if"}, "exec": {"on", onOff, "if"},
	"setuid": {"on", onOff, "if"}, "overlay": {"on", onOff, "if"}, "readonly": {"off", onOff, "ifv"}, "nbmand": {"off", onOff, "if"},
	"canmount": {"on", "on|off|noauto", "f"}, "mountpoint": {"", "/.*|none|legacy", "if"},
	"checksum":    {"on", "on|off|fletcher[24]|sha256|sha512|skein|edonr|blake3", "ifv"},
	"compression": {"on", `on|off|lzjb|zle|lz4|gzip(-[1-9])?|zstd(-fast)?(-\d+)?`, "ifv"},
	"copies":      {"1", "[123]", "ifv"}, "dedup": {"off", "on|off|verify|(sha256|sha512|skein|edonr|blake3)(,verify)?", "ifv"},
	"dnodesize": {"legacy", "legacy|auto|(1|2|4|8|16)k", "if"}, "logbias": {"latency", "latency|throughput", "ifv"},
	"primarycache": {"all", "all|none|metadata", "ifv"}, "secondarycache": {"all", "all|none|metadata", "ifv"},
	"prefetch": {"all", "all|none|metadata", "ifv"}, "direct": {"standard", "standard|always|disabled", "if"},
	"redundant_metadata": {"all", "all|most|some|none", "ifv"}, "sync": {"standard", "standard|always|disabled", "ifv"},
	"sharenfs": {"off", ".+", "if"}, "sharesmb": {"off", ".+", "if"}, "snapdir": {"hidden", "hidden|visible|disabled", "if"},
	"snapdev": {"hidden", "hidden|visible", "ifv"}, "volmode": {"default", "default|full|geom|dev|none", "ifv"},
	"quota": {"0", someSize, "f"}, "refquota": {"0", someSize, "f"}, "reservation": {"0", someSize, "fv"},
	"refreservation": {"0", someSize, "fv"}, "recordsize": {"131072", someSize, "if"}, "special_small_blocks": {"0", someSize, "ifv"},
	"snapshot_limit": {"none", `none|\d+`, "fv"}, "filesystem_limit": {"none", `none|\d+`, "f"},
	"volsize": {"", someSize, "v"}, "volblocksize": {"16384", someSize, "ov"},
	"casesensitivity": {"sensitive", "sensitive|insensitive|mixed", "of"}, "utf8only": {"off", onOff, "of"},
	"normalization": {"none", "none|formK?[CD]", "of"}, "encryption": {"off", `on|off|aes-\d+-[cg]cm`, "oifv"},
	"pbkdf2iters": {"0", `\d+`, "ofv"},
	"keyformat":   {"none", "none|raw|hex|passphrase", "ofv"}, "keylocation": {"none", "prompt|(file|https?)://.+", "fv"},
}

// zfsSpellings are names and values that ZFS 2.3 shows in another way.
var zfsSpellings = strings.NewReplacer(
	"compress=", "compression=", "recsize=", "recordsize=", "acltype=posixacl", "acltype=posix", "acltype=noacl", "acltype=off",
	"xattr=sa", "xattr=on", "encryption=on", "encryption=aes-256-gcm", "compression=gzip-6", "compression=gzip",
)

// zfsSets are the data sets of a node with their local properties.
type zfsSets map[string]map[string]string

// assign checks and stores NAME=VALUE.
func assign(local map[string]string, word string, creating bool) error {
	name, value, _ := strings.Cut(zfsSpellings.Replace(word), "=")
	p, known := zfsProperties[name]
	if name == "refreservation" && value == "auto" {
		value = thickReservation(local["volsize"])
	}
	m := regexp.MustCompile("^(?:" + p.values + ")$").FindStringSubmatch(value)
	switch {
	case strings.Contains(name, ":"):
	case !known:
		return fmt.Errorf("invalid property '%s'", name)
	case name != "volsize" && !p.appliesTo(local):
		return fmt.Errorf("'%s' does not apply to datasets of this type", name)
	case strings.Contains(p.traits, "o") && !creating:
		return fmt.Errorf("'%s' is readonly", name)
	case m == nil:
		return fmt.Errorf("bad value '%s' for '%s'", value, name)
	case p.values == someSize:
		n, _ := strconv.ParseFloat(m[1], 64) // none is 0
		value = strconv.FormatInt(int64(math.Ldexp(n, 10*strings.Index(" kmgtpe", cmp.Or(strings.ToLower(m[3]), " ")))), 10)
	}
	local[name] = value
	return nil
}

func (p zfsProperty) appliesTo(local map[string]string) bool {
	return strings.Contains(p.traits, map[bool]string{true: "f", false: "v"}[local["volsize"] == ""])
}

// get returns a property with its source.
func (all zfsSets) get(dataset, name string) (value, source string) {
	p, native := zfsProperties[name]
	switch {
	case name == "name":
		return dataset, "-"
	case name == "type" && strings.Contains(dataset, "@"):
		return "snapshot", "-"
	case name == "type":
		return map[bool]string{true: "filesystem", false: "volume"}[all[dataset]["volsize"] == ""], "-"
	case native && !p.appliesTo(all[dataset]):
		return "-", "-"
	}
	for at := dataset; at != "."; at = path.Dir(at) {
		value, set := all[at][name]
		switch {
		case !set || at != dataset && native && !strings.Contains(p.traits, "i"):
		case strings.Contains(p.traits, "o"):
			return value, "-"
		case at == dataset:
			return value, "local"
		case name == "mountpoint" && path.IsAbs(value):
			return path.Join(value, dataset[len(at):]), "inherited from " + at
		default:
			return value, "inherited from " + at
		}
	}
	if name == "mountpoint" {
		return "/" + dataset, "default"
	}
	return cmp.Or(p.normal, "-"), map[bool]string{true: "default", false: "-"}[native]
}

func (all zfsSets) value(dataset, name string) string {
	value, _ := all.get(dataset, name)
	return value
}

// zfsCall is one run of zfs, on a copy of the data sets.
type zfsCall struct {
	*machine.Proc
	node    *Node
	all     zfsSets
	options map[rune][]string
	words   []string
}

var zfsVerbs = map[string]func(*zfsCall) error{
	"list": (*zfsCall).list, "get": (*zfsCall).getProperties, "set": (*zfsCall).set, "inherit": (*zfsCall).set,
	"create": (*zfsCall).create, "destroy": (*zfsCall).destroy,
	"mount": (*zfsCall).mountCommand, "unmount": (*zfsCall).unmountCommand, "umount": (*zfsCall).unmountCommand,
	"load-key": (*zfsCall).loadKey, "unload-key": (*zfsCall).unloadKey,
	"snapshot": (*zfsCall).snapshot, "clone": (*zfsCall).clone, "hold": (*zfsCall).hold, "release": (*zfsCall).hold,
	"version": func(c *zfsCall) error { c.Println("zfs-2.3.4-pve1"); return nil },
}

// zfs is the program of that name. Shares are only properties, and volumes have no devices.
func (n *Node) zfs(ctx context.Context, p *machine.Proc) int {
	verb := cmp.Or(p.Args()...)
	do := zfsVerbs[verb]
	if do == nil {
		return machine.Omitted(ctx, p)
	}
	var err error
	n.withZFS(func(c *zfsCall) {
		c.Proc = p
		c.parse(p.Args()[1:], verb)
		err = do(c)
	})
	switch {
	case err == nil:
		return 0
	case verb == "set":
		return pvetool.Die(p, 255, "%v", err)
	}
	return pvetool.Die(p, 1, "%v", err)
}

func (c *zfsCall) parse(args []string, verb string) {
	valued := map[string]string{"create": "oVb", "list": "otdsS", "get": "otds", "load-key": "L"}[verb]
	for i := 0; i < len(args); i++ {
		letters, isOption := strings.CutPrefix(args[i], "-")
		if !isOption {
			c.words, letters = append(c.words, args[i]), ""
		}
		for at, letter := range letters {
			value := letters[at+1:]
			if strings.ContainsRune(valued, letter) && value == "" && i+1 < len(args) {
				i++
				value = args[i]
			}
			if c.options[letter] = append(c.options[letter], value); strings.ContainsRune(valued, letter) {
				break
			}
		}
	}
}

// chosen are the data sets that some words name, with -r also those below them. Without words they are all.
func (c *zfsCall) chosen(words []string) ([]string, error) {
	for _, name := range words {
		if c.all[name] == nil {
			return nil, fmt.Errorf("cannot open '%s': dataset does not exist", name)
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.all)), func(name string) bool {
		return len(words) > 0 && !slices.ContainsFunc(words, func(top string) bool {
			return name == top || c.options['r'] != nil && strings.HasPrefix(name, top+"/")
		})
	}), nil
}

// zfsStatistics are the properties that cannot be set.
var zfsStatistics = strings.Fields(
	"type mounted used available referenced usedbyrefreservation origin encryptionroot keystatus")

func (c *zfsCall) property(dataset, name string) (value, source string) {
	local, root := c.all[dataset], c.all.encryptionRoot(dataset)
	switch name {
	case "used":
		value = fmt.Sprint(c.used(dataset))
	case "refer", "referenced":
		value = fmt.Sprint(c.referenced(dataset))
	case "avail", "available":
		value = fmt.Sprint(max(c.available(dataset), 0) + c.unusedRefreservation(dataset))
	case "usedbyrefreservation":
		value = fmt.Sprint(c.unusedRefreservation(dataset))
	case "userrefs":
		value = fmt.Sprint(len(c.all.holds(dataset)))
	case "origin":
		value = local[stateOrigin]
	case "encryptionroot":
		value = root
	case "keystatus":
		if root != "" {
			value = map[bool]string{true: "unavailable", false: "available"}[c.all.locked(dataset)]
		}
	case "mounted":
		if local["volsize"] == "" {
			value = map[bool]string{true: "no", false: "yes"}[local[stateMountedAt] == ""]
		}
	default:
		return c.all.get(dataset, name)
	}
	return cmp.Or(value, "-"), "-"
}

// row prints the columns that -o asks for.
func (c *zfsCall) row(usual string, cell func(column string) string) {
	columns := strings.Split(cmp.Or(cmp.Or(c.options['o']...), usual), ",")
	for i := range columns {
		columns[i] = cell(columns[i])
	}
	c.Println(strings.Join(columns, "\t"))
}

func (c *zfsCall) list() error {
	n, kinds := c.node, cmp.Or(cmp.Or(c.options['t']...), "filesystem,volume")
	if kinds == "snapshot" {
		n.w.mu.Lock()
		held := slices.Clone(n.held)
		n.w.mu.Unlock()
		for _, v := range slices.DeleteFunc(held, func(v *volume) bool { return v.snapshot == "" }) {
			if strings.HasPrefix(v.snapshot, cmp.Or(c.words...)) {
				c.Println(v.snapshot)
			}
		}
	}
	names, err := c.chosen(c.words)
	for _, name := range append(names, c.all.snapshotsOf(names...)...) {
		if kinds != "all" && !strings.Contains(kinds, c.all.value(name, "type")) {
			continue
		}
		c.row("name,used,avail,refer,mountpoint", func(column string) string { value, _ := c.property(name, column); return value })
	}
	return err
}

func (c *zfsCall) getProperties() error {
	if len(c.words) == 0 {
		return errors.New("missing property argument")
	}
	names, err := c.chosen(c.words[1:])
	for _, dataset := range names {
		asked := strings.Split(c.words[0], ",")
		if c.words[0] == "all" {
			asked = slices.AppendSeq(slices.Clone(zfsStatistics), maps.Keys(zfsProperties))
			for _, local := range c.all {
				asked = slices.AppendSeq(asked, maps.Keys(local))
			}
			asked = slices.DeleteFunc(asked, func(name string) bool { return strings.ContainsAny(name, "!@") })
			asked = slices.Compact(slices.Sorted(slices.Values(asked)))
		}
		for _, name := range asked {
			if value, source := c.property(dataset, name); value != "-" || c.words[0] != "all" {
				cells := map[string]string{"name": dataset, "property": name, "value": value, "source": source}
				c.row("name,property,value,source", func(column string) string { return cells[column] })
			}
		}
	}
	return err
}

func (c *zfsCall) create() error {
	name, local, words := cmp.Or(c.words...), map[string]string{}, c.options['o']
	for _, size := range c.options['b'] {
		words = append(words, "volblocksize="+size)
	}
	for _, size := range c.options['V'] {
		words = append([]string{"volsize=" + size}, words...)
	}
	var err error
	for _, word := range words {
		err = cmp.Or(err, assign(local, word, true))
	}
	if local["volsize"] != "" {
		one := zfsSets{name: local}
		block := max(one.number(name, "volblocksize"), 1)
		local["volsize"] = fmt.Sprint((one.number(name, "volsize") + block - 1) / block * block)
		if local["refreservation"] == "" && c.options['s'] == nil {
			local["refreservation"] = thickReservation(local["volsize"])
		}
	}
	switch {
	case err != nil:
	case c.all[poolOf(name)] == nil:
		err = fmt.Errorf("no such pool '%s'", poolOf(name))
	case c.options['n'] == nil:
		err = c.add(name, local)
	case c.options['P'] != nil:
		c.Printf("create\t%s\n", name)
		for _, property := range slices.Sorted(maps.Keys(local)) {
			c.Printf("property\t%s\t%s\n", property, local[property])
		}
	}
	if err != nil {
		return fmt.Errorf("cannot create '%s': %w", name, err)
	}
	return nil
}

// add makes a data set, and with -p its parents, which stay if it fails.
func (c *zfsCall) add(name string, local map[string]string) error {
	parent, parents := path.Dir(name), c.options['p'] != nil
	if parents && parent != "." {
		if err := c.add(parent, map[string]string{}); err != nil {
			return err
		}
	}
	switch inheritsKey := local["keyformat"] == "" && local["encryption"] != "off"; {
	case c.all[name] != nil && parents:
		return nil
	case c.all[name] != nil:
		return errors.New("dataset already exists")
	case c.all[parent] == nil:
		return errors.New("parent does not exist")
	case c.all[parent]["volsize"] != "":
		return errors.New("parent is not a filesystem")
	case inheritsKey && c.all.locked(parent):
		return errors.New("encryption root's key is not loaded or provided")
	case inheritsKey && local["encryption"] != "" && c.all.encryptionRoot(parent) == "":
		return errors.New("keyformat required for new encryption root")
	}
	if err := c.readKey(local["keylocation"]); err != nil {
		return err
	}
	c.all[name] = local
	if c.checkSizes(name, nil) != nil {
		delete(c.all, name)
		return errors.New("out of space")
	}
	if c.all.value(name, "canmount") == "on" && c.options['u'] == nil {
		if err := c.mount(name); err != nil {
			return fmt.Errorf("%w\nfilesystem successfully created, but not mounted", err)
		}
	}
	return nil
}

// set is also inherit, whose first word is a name alone.
func (c *zfsCall) set() error {
	first := 1
	for first < len(c.words) && strings.Contains(c.words[first], "=") {
		first++
	}
	if first >= len(c.words) {
		return errors.New("missing dataset name(s)")
	}
	names, err := c.chosen(c.words[first:])
	for _, name := range names {
		err = errors.Join(err, c.change(name, c.words[:first]))
	}
	return err
}

func (c *zfsCall) change(name string, words []string) error {
	had, local := c.all[name], maps.Clone(c.all[name])
	for _, word := range words {
		if strings.Contains(word, "=") {
			if err := assign(local, word, false); err != nil {
				return fmt.Errorf("cannot set property for '%s': %w", name, err)
			}
		} else if !strings.Contains(word, ":") && !strings.HasPrefix(zfsProperties[word].traits, "i") {
			return fmt.Errorf("'%s' property cannot be inherited", word)
		}
		delete(local, word)
	}
	if had["volsize"] != "" && local["refreservation"] == thickReservation(had["volsize"]) {
		local["refreservation"] = thickReservation(local["volsize"])
	}
	c.all[name] = local
	if err := c.checkSizes(name, had); err != nil {
		c.all[name] = had
		return fmt.Errorf("cannot set property for '%s': %w", name, err)
	}
	goesOff := local["canmount"] == "off" && had[stateMountedAt] != ""
	if goesOff || local["mountpoint"] != had["mountpoint"] {
		c.all[name] = had
		return c.remounting(name, local)
	}
	return nil
}
