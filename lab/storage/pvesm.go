package storage

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// command is one of pvesm's.
type command struct {
	synopsis string // after its name
	options  map[string]pvetool.Option
	words    int
	check    func(words []string) (problems []string) // of the words; it may be nil
	do       func(context.Context, *machine.Proc, pvetool.Options) error
}

func (n *Node) commands() map[string]command {
	number := pvetool.Option{Kind: pvetool.Int}
	scan := map[string]pvetool.Option{"username": {}, "password": {}, "domain": {}, "fingerprint": {}, "port": number}
	alloc, free := map[string]pvetool.Option{"format": {}}, map[string]pvetool.Option{"storage": {}, "delay": number}
	return map[string]command{
		"add":    {"<type> <storage> [OPTIONS]", createOptions(), 2, checkNew, n.add},
		"set":    {"<storage> [OPTIONS]", updateOptions(), 1, nil, n.set},
		"remove": {"<storage>", nil, 1, nil, n.remove},
		"status": {"[OPTIONS]", indexOptions, 0, nil, n.pvesmStatus},
		"list":   {"<storage> [OPTIONS]", contentOptions, 1, nil, n.list},
		"scan":   {"<type> [<server>] [OPTIONS]", scan, perl.AnyNumber, nil, n.scan},
		"alloc":  {"<storage> <vmid> <filename> <size> [OPTIONS]", alloc, 4, checkAlloc, n.alloc},
		"free":   {"<volume> [OPTIONS]", free, 1, nil, n.free},
		"path":   {"<volume>", nil, 1, nil, n.path},
	}
}

// pvesm is the program of that name.
func (n *Node) pvesm(ctx context.Context, p *machine.Proc) int {
	args := slices.Clone(p.Args())
	if len(args) == 0 {
		return pvetool.Die(p, pvetool.ExitDie, "ERROR: no command specified\nUSAGE: pvesm <COMMAND> [ARGS] [OPTIONS]")
	}
	c, known := n.commands()[args[0]]
	if !known {
		return pvetool.Die(p, pvetool.ExitDie, "ERROR: unknown command 'pvesm %s'", args[0])
	}
	for i, arg := range args { // an option that may be given without its value, which is asked for then
		if name := strings.TrimLeft(arg, "-"); name == "password" && arg != name && (i == len(args)-1 || strings.HasPrefix(args[i+1], "-")) {
			args[i] = arg + "="
		}
	}
	o, perr := perl.Parse(args[1:], c.options, c.words)
	if perr == nil && c.check != nil {
		perr = perl.Refused(c.check(o.Positional)...)
	}
	if perr != nil {
		return pvetool.Usage(p, perr, "pvesm "+args[0]+" "+c.synopsis)
	}
	return n.exit(ctx, p, c.do(ctx, p, o))
}

// secrets takes the sensitive options out of the others, with passwords asked for and files read.
func (n *Node) secrets(p *machine.Proc, values map[string]string) (map[string]string, error) {
	out := map[string]string{}
	for _, key := range sensitive {
		value, given := values[key]
		if !given {
			continue
		}
		delete(values, key)
		switch {
		case key == "password" && value == "":
			line, err := bufio.NewReader(p.Stdin).ReadString('\n')
			if err != nil && (!errors.Is(err, io.EOF) || line == "") {
				return nil, errors.New("EOF while reading password")
			}
			value = p.DecodeLocale(strings.TrimRight(line, "\r\n"))
		case key == "encryption-key" && value == "autogen", key == "password":
		default:
			raw, err := readNamed(p, value)
			if err != nil {
				return nil, fmt.Errorf("can't open '%s' - %s", value, machine.Reason(err))
			}
			value = string(raw)
			if key == "master-pubkey" {
				value = base64.StdEncoding.EncodeToString(raw)
			}
		}
		out[key] = value
	}
	return out, nil
}

// readNamed reads a file that an option names, which may be one of the program's own descriptors.
func readNamed(p *machine.Proc, path string) ([]byte, error) {
	f, err := p.Open(path, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return io.ReadAll(f)
}

// keep writes the secrets of a storage where Proxmox keeps them, and the marks of them into its options.
func (n *Node) keep(p *machine.Proc, kindName, id string, values, secrets map[string]string) error {
	v := p.View()
	write := func(path, text string) error {
		if err := v.MkdirAll(path[:strings.LastIndexByte(path, '/')], 0o700); err != nil {
			return err
		}
		return v.WriteFile(path, []byte(text), 0o600)
	}
	for key, value := range secrets {
		if _, known := kinds[kindName].options[key]; !known {
			return fmt.Errorf("unexpected property '%s'", key)
		}
		var err error
		switch {
		case key == "password" && kindName == "cifs":
			err = write(passwordFile(id), "password="+pvetool.Unencoded(value)+"\n")
		case key == "password":
			err = write(passwordFile(id), value+"\n")
		case key == "encryption-key":
			file, end := "/etc/pve/priv/storage/"+id+".enc", "\n"
			if value == "autogen" {
				_ = v.Rename(file, file+".old") // mostly there is none
				end = ""
				value = fmt.Sprintf(`{"kdf":null,"created":"2024-01-01T00:00:00+00:00","data":"bGFi","fingerprint":%q}`,
					fingerprint(id+n.elapsed().String()))
			}
			var decoded struct{ Data, Fingerprint string }
			if json.Unmarshal([]byte(value), &decoded) != nil || decoded.Data == "" {
				return errors.New("Value does not seems like a valid, JSON formatted encryption key!") //nolint:revive,staticcheck // Proxmox's words
			}
			values[key] = cmp.Or(decoded.Fingerprint, "1")
			err = write(file, value+end)
		case key == "master-pubkey":
			values[key] = "1"
			err = write("/etc/pve/priv/storage/"+id+".master.pem", value)
		case key == "keyring":
			err = write(keyringFile(kindName, id), strings.TrimSuffix(value, "\n")+"\n")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// withAdminKey gives a new Ceph storage without a key that of the cluster's own Ceph, as ceph_create_keyfile does.
func withAdminKey(p *machine.Proc, kindName string, secrets map[string]string) map[string]string {
	text, err := p.View().ReadFile("/etc/pve/priv/ceph.client.admin.keyring")
	switch {
	case err != nil, len(secrets) > 0:
	case kindName == "rbd":
		return map[string]string{"keyring": string(text)}
	case kindName == "cephfs":
		_, key, _ := strings.Cut(string(text), "key = ")
		key, _, _ = strings.Cut(key, "\n")
		return map[string]string{"keyring": key + "\n"}
	}
	return secrets
}

func keyringFile(kindName, id string) string {
	if kindName == "cephfs" {
		return "/etc/pve/priv/ceph/" + id + ".secret"
	}
	return "/etc/pve/priv/ceph/" + id + ".keyring"
}

// forget removes the secrets of a storage.
func forget(p *machine.Proc, kindName, id string, only ...string) {
	v := p.View()
	for key, path := range map[string]string{
		"password": passwordFile(id), "encryption-key": "/etc/pve/priv/storage/" + id + ".enc", "master-pubkey": "/etc/pve/priv/storage/" + id + ".master.pem",
		"keyring": keyringFile(kindName, id),
	} {
		if _, has := kinds[kindName].options[key]; !has {
			continue
		}
		if len(only) == 0 || slices.Contains(only, key) {
			_ = v.Remove(path) // mostly there is none
		}
	}
}

// checkNew checks the type and the name of a new storage.
func checkNew(words []string) (problems []string) {
	if problem := pvetool.OneOf(slices.Sorted(maps.Keys(kinds))...)(words[0]); problem != "" {
		problems = append(problems, "type: "+problem)
	}
	if problem := checkID(words[1]); problem != "" {
		problems = append(problems, "storage: "+problem)
	}
	return problems
}

// exit ends a program as its error says.
func (n *Node) exit(ctx context.Context, p *machine.Proc, err error) int {
	switch {
	case err == nil:
		return 0
	case ctx.Err() != nil || errors.Is(err, pvetool.ErrKilled):
		return pvetool.ExitKilled
	}
	return pvetool.Die(p, pvetool.ExitDie, "%s", strings.TrimRight(err.Error(), "\n"))
}

// add is `pvesm add`. A storage that cannot be activated here is not written.
func (n *Node) add(ctx context.Context, p *machine.Proc, o pvetool.Options) error {
	kindName, id, values := o.Positional[0], o.Positional[1], o.Values
	if err := n.knows(values); err != nil {
		return err
	}
	secrets, err := n.secrets(p, values)
	if err != nil {
		return err
	}
	if err := check(kindName, id, values, true, p.Stderr); err != nil {
		return err
	}
	if err := n.n.Phase(ctx, "storage:add", 0); err != nil {
		return err
	}
	err = n.n.Locked(ctx, p.View(), p.Stderr, "file-storage_cfg", func() error {
		c := readConfig(p.View())
		if _, there := c.find(id); there {
			return fmt.Errorf("storage ID '%s' already defined", id)
		}
		if err := n.allNodesKnow(c, kindName, id, values); err != nil {
			return err
		}
		for _, key := range []string{"password", "encryption-key", "master-pubkey"} {
			if kindName == "pbs" && secrets[key] == "" { // even a file that was put there by hand
				forget(p, kindName, id, key)
			}
		}
		if err := n.keep(p, kindName, id, values, withAdminKey(p, kindName, secrets)); err != nil {
			return err
		}
		c.entries = append(c.entries, pvetool.Section{Type: kindName, ID: id, Values: values})
		if s, err := c.enabled(id, n.n.Name()); err == nil {
			if err = n.activate(ctx, p.View(), s); err == nil && (s.Type == "pbs" || s.Type == "rbd" || s.Type == "lvmthin") {
				_, err = n.status(p.View(), s)
			}
			if err != nil {
				forget(p, kindName, id)
				return err
			}
		}
		return c.write(p.View())
	})
	if err != nil {
		return fmt.Errorf("create storage failed: %w", err)
	}
	return nil
}

// set is `pvesm set`.
func (n *Node) set(ctx context.Context, p *machine.Proc, o pvetool.Options) error {
	id, values := o.Positional[0], o.Values
	remove, digest := perl.List(values["delete"]), values["digest"]
	delete(values, "delete")
	delete(values, "digest")
	if err := n.knows(values); err != nil {
		return err
	}
	secrets, err := n.secrets(p, values)
	if err != nil {
		return err
	}
	if err := n.n.Phase(ctx, "storage:set", 0); err != nil {
		return err
	}
	err = n.n.Locked(ctx, p.View(), p.Stderr, "file-storage_cfg", func() error {
		c := readConfig(p.View())
		s, there := c.find(id)
		switch {
		case digest != "" && digest != c.digest:
			return pvetool.ErrModified
		case !there:
			return fmt.Errorf("storage '%s' does not exist", id)
		}
		if err := check(s.Type, id, values, false, p.Stderr); err != nil {
			return err
		}
		if err := n.allNodesKnow(c, s.Type, id, values); err != nil {
			return err
		}
		if err := mayDelete(kinds[s.Type].options, remove, values); err != nil {
			return err
		}
		if err := n.keep(p, s.Type, id, values, secrets); err != nil {
			return err
		}
		for _, key := range remove {
			delete(s.Values, key)
			if slices.Contains(sensitive, key) {
				forget(p, s.Type, id, key)
			}
		}
		maps.Copy(s.Values, values)
		return c.write(p.View())
	})
	if err != nil {
		return fmt.Errorf("update storage failed: %w", err)
	}
	return nil
}

// mayDelete is Proxmox's check of --delete.
func mayDelete(options map[string]option, remove []string, set map[string]string) error {
	for _, key := range remove {
		o, known := options[key]
		_, both := set[key]
		switch {
		case !known:
			return fmt.Errorf("no such option '%s'", key)
		case !o.optional:
			return fmt.Errorf("unable to delete required option '%s'", key)
		case o.fixed:
			return fmt.Errorf("unable to delete fixed option '%s'", key)
		case both:
			return fmt.Errorf("cannot set and delete property '%s' at the same time!", key) //nolint:revive,staticcheck // Proxmox's words
		}
	}
	return nil
}

// remove is `pvesm remove`. Nobody asks whether guests use the storage, and nothing is unmounted.
func (n *Node) remove(ctx context.Context, p *machine.Proc, o pvetool.Options) error {
	id := o.Positional[0]
	err := n.n.Locked(ctx, p.View(), p.Stderr, "file-storage_cfg", func() error {
		c := readConfig(p.View())
		s, err := c.existing(id)
		if err != nil {
			return err
		}
		for _, other := range c.entries {
			if base, _, ok := strings.Cut(other.Values["base"], ":"); ok && base == id {
				return errors.New("can't remove storage - storage is used as base of another storage")
			}
		}
		forget(p, s.Type, id)
		c.entries = slices.DeleteFunc(c.entries, func(e pvetool.Section) bool { return e.ID == id })
		return c.write(p.View())
	})
	if err != nil {
		return fmt.Errorf("delete storage failed: %w", err)
	}
	return nil
}

func isBlockSize(text string) bool {
	for size := 512; size <= 16<<20; size *= 2 {
		for suffix, unit := range map[string]int{"": 1, "k": 1 << 10, "m": 1 << 20} {
			if size >= unit && strings.EqualFold(text, fmt.Sprint(size/unit, suffix)) {
				return true
			}
		}
	}
	return false
}

// allNodesKnow rejects the first nvmeof storage, and a volume type that a storage does not have yet, while a node is too old.
func (n *Node) allNodesKnow(c config, kindName, id string, values map[string]string) error {
	since := ""
	before, _ := c.find(id)
	for _, content := range perl.List(values["content"]) {
		if pvecfg.GenericContent[content] != "" && !slices.Contains(perl.List(before.Values["content"]), content) {
			since = "9.2.29"
		}
	}
	if kindName == "nvmeof" && !slices.ContainsFunc(c.entries, func(s pvetool.Section) bool { return s.Type == kindName }) {
		since = "9.2.38"
	}
	if since == "" {
		return nil
	}
	for _, name := range append(slices.Clone(n.n.Members()), n.name) {
		if other := n.w.node(name); other != nil && !other.n.Release().Has("pve-manager", since) {
			return fmt.Errorf("node '%s' is older than Proxmox VE %s", name, since)
		}
	}
	return nil
}

// knows rejects the options and values that the node's version does not accept.
func (n *Node) knows(values map[string]string) error {
	for _, c := range perl.List(values["content"]) {
		if pvecfg.GenericContent[c] != "" && !n.n.Release().Has("pve-manager", "9.2.29") {
			return fmt.Errorf("content: invalid format - invalid content type '%s'", c)
		}
	}
	if values["managed-multipath"] != "" && !n.managesMultipath() {
		return errors.New("unknown option: managed-multipath")
	}
	if values["maxfiles"] != "" && n.n.Release().Major() >= 9 {
		return errors.New("unknown option: maxfiles")
	}
	if size := values["blocksize"]; size != "" && !isBlockSize(size) && n.n.Release().Has("libpve-storage-perl", "9.1.4") {
		return fmt.Errorf("blocksize: invalid format - value '%s' is not a valid ZFS blocksize", size)
	}
	for _, key := range []string{"snapshot-as-volume-chain", "saferemove-stepsize"} {
		if _, given := values[key]; given && n.n.Release().Major() < 9 {
			return fmt.Errorf("unknown option: %s", key)
		}
	}
	return nil
}
