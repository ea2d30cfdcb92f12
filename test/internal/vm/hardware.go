//go:build e2e

package vm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

var spareDisks = []string{"D1", "D2", "D3", "D4", "D5", "D6"}

// cards are in the order in which image/disk.sh names them.
var cards = []string{"nic0", "nic1", "nic2", "nic3", "nic4", "nas0", "far3", "far4"}

// directCables join two cards each. All other cards are on the switch.
var directCables = [][]string{{"nic3", "far3"}, {"nic4", "far4"}}

func directCable(card string) int {
	return slices.IndexFunc(directCables, func(ends []string) bool { return slices.Contains(ends, card) })
}

// wiring is a script that builds the switch in an empty network namespace.
func wiring() string {
	script := `ip link set lo up
		ip link add switch address 52:54:00:00:01:00 up type bridge
		ip addr add 192.0.2.1/24 dev switch`
	for _, card := range cards {
		if directCable(card) < 0 {
			script += fmt.Sprintf("\nip tuntap add %[1]s mode tap\nip link set %[1]s master switch up", card)
		}
	}
	return script
}

// hardware is QEMU's command line. Its files are in the working directory.
func hardware() []string {
	line := `qemu-system-x86_64 -accel tcg -machine q35,smm=off,sata=off,i8042=off -cpu qemu64,-svm -m 2048
		-nodefaults -display none -serial file:console -qmp unix:monitor,server=on,wait=off -pidfile pid
		-drive if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/OVMF_CODE_4M.fd
		-drive if=pflash,format=qcow2,file=firmware.qcow2
		-device virtio-rng-pci -device virtio-scsi-pci -device virtio-blk-pci,drive=system,bootindex=0`
	for _, disk := range append([]string{"system"}, spareDisks...) {
		line += fmt.Sprintf(" -blockdev qcow2,node-name=%[1]s,file.driver=file,file.filename=%[1]s.qcow2", disk)
		line += ",cache.no-flush=on,discard=unmap"
	}
	for _, disk := range spareDisks {
		line += " -device " + diskDevice(disk)
	}
	for i, card := range cards {
		backend := "tap,script=no,downscript=no,ifname=" + card
		if hub := directCable(card); hub >= 0 {
			backend = fmt.Sprint("hubport,hubid=", hub)
		}
		line += fmt.Sprintf(" -netdev %s,id=to-%s", backend, card)
		line += fmt.Sprintf(" -device virtio-net-pci,id=%[1]s,netdev=to-%[1]s,mac=52:54:00:00:00:0%d", card, i)
		line += ",speed=10000,duplex=full,romfile="
	}
	return strings.Fields(line)
}

func diskDevice(name string) string {
	return fmt.Sprintf("scsi-hd,id=disk-%[1]s,drive=%[1]s,serial=%[1]s,scsi-id=%d", name, slices.Index(spareDisks, name))
}

// Plug puts a spare disk or the cable of a card in, or pulls it out.
func (m *Machine) Plug(ctx context.Context, name string, in bool) error {
	isDisk := slices.Contains(spareDisks, name)
	switch {
	case isDisk && in:
		return m.order(ctx, "device_add "+diskDevice(name))
	case isDisk:
		return m.order(ctx, "device_del disk-"+name)
	}
	state := map[bool]string{true: " on", false: " off"}[in]
	if cable := directCable(name); cable >= 0 {
		return m.order(ctx, "set_link "+directCables[cable][0]+state, "set_link "+directCables[cable][1]+state)
	}
	return m.order(ctx, "set_link "+name+state)
}

// CutPower starts the machine again without warning. What its kernel has not written to a disk is lost.
func (m *Machine) CutPower(ctx context.Context) error { return m.order(ctx, "system_reset") }

// save writes the machine's memory beside its disks. It does not run afterwards.
func (m *Machine) save(ctx context.Context) error {
	if err := m.order(ctx, "stop", `migrate -d "exec:cat >memory.part && mv memory.part memory"`); err != nil {
		return err
	}
	return m.await(ctx, "its memory is saved", func() error {
		if !exists(filepath.Join(m.Dir, "memory")) {
			return errors.New("the file is not complete")
		}
		return m.shows(ctx, "info migrate", "completed")
	})
}

func (m *Machine) shows(ctx context.Context, question, wanted string) error {
	answer, err := m.monitor(ctx, question)
	if err == nil && !strings.Contains(answer, wanted) {
		return fmt.Errorf("%s: %s", question, answer)
	}
	return err
}

// order runs commands of the monitor that print nothing if they succeed.
func (m *Machine) order(ctx context.Context, commands ...string) error {
	for _, command := range commands {
		answer, err := m.monitor(ctx, command)
		if err != nil {
			return err
		}
		if answer != "" {
			return fmt.Errorf("%s: %s", command, answer)
		}
	}
	return nil
}

// monitor returns what a command of QEMU's monitor prints.
func (m *Machine) monitor(ctx context.Context, command string) (string, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", filepath.Join(m.Dir, "monitor"))
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		return "", err
	}
	_, err = fmt.Fprintf(conn, `{"execute": "qmp_capabilities"}
		{"execute": "human-monitor-command", "arguments": {"command-line": %q}}`, command)
	for replies := json.NewDecoder(conn); err == nil; {
		var reply struct{ Return, Error any }
		err = replies.Decode(&reply)
		if reply.Error != nil {
			return "", fmt.Errorf("%s: %v", command, reply.Error)
		}
		if text, isAnswer := reply.Return.(string); isAnswer {
			return text, nil
		}
	}
	return "", fmt.Errorf("%s: %w", command, err)
}
