package ceph

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

// activate is `ceph-volume lvm activate ID UUID`: it rebuilds the folder of an OSD from its volumes, and starts it.
func (n *Node) activate(ctx context.Context, p *machine.Proc, args []string) error {
	if len(args) != 2 {
		return errors.New("the lab activates only one OSD, by its ID and UUID")
	}
	k, err := n.connect(ctx, p.View(), connectLimit)
	if err != nil {
		return err
	}
	number, err := strconv.Atoi(args[0])
	if err != nil {
		return err
	}
	var one *osd
	n.do(k, func() { one = k.osds[number] })
	if one == nil || one.uuid != args[1] || !n.hasVolume(k, one.id) {
		return fmt.Errorf("could not find osd.%s with osd_fsid %s", args[0], args[1])
	}
	dir := "/var/lib/ceph/osd/ceph-" + one.id
	if !exists(p.View(), dir) {
		if err := n.rebuildOSDFolder(k, one, dir); err != nil {
			return err
		}
		n.addUnit(k, &one.daemon, dir)
	}
	return n.start(ctx, &one.daemon)
}

func (n *Node) rebuildOSDFolder(k *Cluster, one *osd, dir string) error {
	if err := n.writeOSDFiles(k, one, dir); err != nil {
		return err
	}
	for _, v := range n.disks.Volumes() {
		if v.Tags["ceph.osd_fsid"] != one.uuid {
			continue
		}
		target := v.Path
		if v.Tags["ceph.encrypted"] == "1" {
			target = n.disks.Encrypt(v.Group + "/" + v.Name)
		}
		link := strings.TrimSuffix("block."+v.Tags["ceph.type"], ".block")
		if err := n.m.FS.Symlink(target, dir+"/"+link); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) writeOSDFiles(k *Cluster, one *osd, dir string) error {
	files := map[string]string{"whoami": one.id, "fsid": one.uuid, "type": "bluestore", "ceph_fsid": k.fsid, "ready": "ready"}
	for name, text := range files {
		if err := write(n.m.FS.View, dir+"/"+name, text+"\n"); err != nil {
			return err
		}
	}
	return nil
}
