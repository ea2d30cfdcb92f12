package guest

import (
	"fmt"
	"strings"
)

// SetSystem makes a machine the system inside the guest with an ID, which need not exist yet.
func (w *World) SetSystem(id int, name string) {
	w.mu.Lock()
	w.systems[id] = name
	w.mu.Unlock()
	for _, node := range w.Where(id) {
		if i := w.Host(node).instanceOf(id); i != nil {
			_ = w.plug(i) // if it fails, a login reports the missing MAC address
		}
	}
}

// Answers reports whether a guest runs and its configuration gives it an address.
func (w *World) Answers(id int, address string) bool {
	for _, node := range w.Where(id) {
		for _, dir := range []string{"qemu-server", "lxc"} {
			text, _ := w.Host(node).m.FS.ReadFile(fmt.Sprintf("/etc/pve/%s/%d.conf", dir, id)) // it has only one of them
			if strings.Contains(string(text), "ip="+address+"/") || strings.Contains(string(text), "ip6="+address+"/") {
				return true
			}
		}
	}
	return false
}

// plug shows the system inside a guest the MAC addresses of the guest's network devices.
func (w *World) plug(i *instance) error {
	m := w.systemOf(i.id)
	if m == nil {
		return nil
	}
	for n, key := range i.conf.nics() {
		dir := fmt.Sprintf("/sys/class/net/eth%d", n)
		if err := m.FS.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		mac := strings.ToLower(macAddress.FindString(i.conf.Values[key]))
		if err := m.FS.WriteFile(dir+"/address", []byte(mac+"\n"), 0o444); err != nil {
			return err
		}
	}
	return nil
}
