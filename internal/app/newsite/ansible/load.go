package ansible

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

const vaultHeader = "$ANSIBLE_VAULT;"

var (
	errDynamic = errors.New("this is a dynamic inventory; save it to a file first: ansible-inventory -i FILE --list --yaml --export --output hosts.yml")

	yamlExtensions    = []string{".yml", ".yaml", ".json"}
	ignoredExtensions = []string{".bak", ".cfg", ".hcl", ".md", ".orig", ".pyc", ".retry", ".rst", ".swp", ".txt"}
	// yamlStart tells the formats apart by the first line that is no comment.
	yamlStart = lazy.Compile(`\A(?:\s|#.*\n)*(?:---|\{|[^\s=#;]+:\s)`)
)

// Load reads an inventory file, or a folder of them, with the group_vars and host_vars beside it, and ansible.cfg.
func Load(path string, env Env) (*Inventory, error) {
	inv, folder, read := newInventory(), filepath.Dir(path), (*Inventory).readSource
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		folder, read = path, (*Inventory).readSourceOfFolder
	}
	var err error
	if inv.folder, err = filepath.Abs(folder); err != nil {
		return nil, err
	}
	if config := env.find(folder); config != "" {
		if err := inv.readConfig(config, folder); err != nil {
			return nil, err
		}
	}
	isSource := func(name string) bool {
		return name != "group_vars" && name != "host_vars" && !slices.Contains(ignoredExtensions, filepath.Ext(name))
	}
	if errs := inv.eachFile(path, isSource, func(path string, text []byte) error { return read(inv, path, text) }); errs != nil {
		return nil, errs[0]
	}
	if len(inv.hosts) == 0 {
		return nil, errors.New(strings.Join(append(inv.notes, path+" has no hosts"), "\n"))
	}
	inv.finish()
	for _, g := range inv.groups {
		for _, err := range inv.readVars(filepath.Join(folder, "group_vars"), &g.member) {
			inv.incomplete = true
			inv.notes = append(inv.notes, fmt.Sprintf(
				"variables of the group %s are not imported, so check the addresses and logins of its hosts: %v", g.name, err))
		}
	}
	for _, h := range inv.hosts {
		if errs := inv.readVars(filepath.Join(folder, "host_vars"), &h.member); errs != nil {
			h.unread = errs[0]
		}
	}
	return inv, nil
}

// readSourceOfFolder skips a file that is no static inventory, as Ansible skips one that it cannot parse.
func (inv *Inventory) readSourceOfFolder(path string, text []byte) error {
	if err := newInventory().readSource(path, text); err != nil {
		inv.notes = append(inv.notes, fmt.Sprintf("%s is not imported: %v", path, err))
		return nil
	}
	return inv.readSource(path, text)
}

// eachFile reads path, or the wanted files below it in the order of their names. It returns an error for each that fails.
func (inv *Inventory) eachFile(path string, wanted func(name string) bool, read func(path string, text []byte) error) (errs []error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		entries, err := os.ReadDir(path)
		if err != nil {
			return []error{err}
		}
		for _, e := range entries {
			if name := e.Name(); wanted(name) && name[0] != '.' && !strings.HasSuffix(name, "~") {
				errs = append(errs, inv.eachFile(filepath.Join(path, name), wanted, read)...)
			}
		}
		return errs
	}
	text, err := input.Load(path, input.Text)
	if err != nil {
		return []error{err}
	}
	if bytes.HasPrefix(text, []byte(vaultHeader)) {
		inv.notes, inv.incomplete = append(inv.notes, path+" is encrypted and was not read"), true
	} else if err := read(path, text); err != nil {
		return []error{fmt.Errorf("%s: %w", path, err)}
	}
	return nil
}

func (inv *Inventory) readSource(path string, text []byte) error {
	switch {
	case bytes.HasPrefix(text, []byte("#!")):
		return errDynamic
	case slices.Contains(yamlExtensions, filepath.Ext(path)), yamlStart.Match(text):
		return inv.readYAML(path, text)
	}
	return inv.readINI(path, string(text))
}

// readVars takes the first of NAME, NAME.yml, NAME.yaml and NAME.json, as Ansible does.
func (inv *Inventory) readVars(folder string, m *member) []error {
	if !filepath.IsLocal(m.name) {
		return nil
	}
	extensions := append([]string{""}, yamlExtensions...)
	isVars := func(name string) bool { return slices.Contains(extensions, filepath.Ext(name)) }
	for _, extension := range extensions {
		path := filepath.Join(folder, m.name+extension)
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		return inv.eachFile(path, isVars, func(_ string, text []byte) error {
			root, err := parseYAML(text)
			if err != nil {
				return err
			}
			vars, err := variablesOf(root)
			inv.merge(m.filed, vars)
			return err
		})
	}
	return nil
}
