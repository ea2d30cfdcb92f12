package ansible

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/input"
)

// Env is what decides where ansible.cfg is looked for.
type Env struct {
	// Config is the value of ANSIBLE_CONFIG.
	Config, Home string
}

// configVariables are the settings of ansible.cfg that stand for a variable, which every inventory can override.
var configVariables = map[string]string{
	"defaults.remote_user":                 "user",
	"defaults.remote_port":                 "port",
	"defaults.private_key_file":            "private_key_file",
	"defaults.transport":                   "connection",
	"privilege_escalation.become":          "become",
	"privilege_escalation.become_method":   "become_method",
	"privilege_escalation.become_user":     "become_user",
	"ssh_connection.ssh_args":              "ssh_args",
	"ssh_connection.ssh_common_args":       "ssh_common_args",
	"ssh_connection.ssh_extra_args":        "ssh_extra_args",
	"defaults.ask_pass":                    "password",
	"defaults.connection_password_file":    "password",
	"privilege_escalation.become_ask_pass": "become_password",
	"defaults.become_password_file":        "become_password",
}

// find looks where Ansible does. Before the home folder it tries the project that the inventory's folder lies in.
func (e Env) find(folder string) string {
	const name = "ansible.cfg"
	places := []string{e.Config, name}
	if e.Config != "" {
		places = slices.Insert(places, 1, filepath.Join(e.Config, name))
	}
	for _, up := range []string{".", "..", "../.."} {
		places = append(places, filepath.Join(folder, up, name))
	}
	if e.Home != "" {
		places = append(places, filepath.Join(e.Home, "."+name))
	}
	for _, path := range places {
		if info, err := os.Stat(path); err == nil && !info.IsDir() {
			return path
		}
	}
	return ""
}

// readConfig takes the defaults of logins from ansible.cfg. folder is that of the inventory.
func (inv *Inventory) readConfig(path, folder string) error {
	text, err := input.Load(path, input.Text)
	if err != nil {
		return err
	}
	if inv.project, err = filepath.Abs(filepath.Dir(path)); err != nil {
		return err
	}
	values := parseConfig(string(text))
	inv.mergeHashes = values["defaults.hash_behaviour"] == "merge"
	var taken []string
	for _, key := range slices.Sorted(maps.Keys(configVariables)) {
		value := values[key]
		if value == "" || strings.HasSuffix(key, "ask_pass") && !isTrue(value) {
			continue
		}
		inv.defaults[settingPrefix+configVariables[key]] = value
		taken = append(taken, key[strings.Index(key, ".")+1:])
	}
	if len(taken) > 0 {
		inv.notes = append(inv.notes, fmt.Sprintf("imported from %s: %s", path, strings.Join(taken, ", ")))
	}
	for _, name := range []string{"group_vars", "host_vars"} {
		other := filepath.Join(filepath.Dir(path), name)
		read, _ := os.Stat(filepath.Join(folder, name)) // nil if there is none
		if info, err := os.Stat(other); err == nil && !os.SameFile(info, read) {
			inv.notes = append(inv.notes, other+" was not read, because it is not in the inventory's folder")
		}
	}
	return nil
}

// parseConfig returns the values by SECTION.KEY.
func parseConfig(text string) map[string]string {
	values, section := map[string]string{}, ""
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, " ;")
		line = strings.TrimSpace(line)
		if m := sectionLine.FindStringSubmatch(line); m != nil {
			section = m[1]
		} else if i := strings.IndexAny(line, "=:"); i > 0 {
			value := strings.TrimSpace(line[i+1:])
			if constant.MatchString(value) {
				value = strings.Trim(value, `'"`)
			}
			values[section+"."+strings.ToLower(strings.TrimSpace(line[:i]))] = value
		}
	}
	return values
}

func isTrue(text string) bool {
	return slices.Contains([]string{"true", "yes", "on", "1", "y", "t"}, strings.ToLower(text))
}
