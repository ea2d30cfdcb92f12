package guest

import (
	"context"
	"fmt"
	"strconv"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// HandleOnNode adds a path below /nodes/{node} that the named node answers.
func (h *Host) HandleOnNode(r pvetool.Route) {
	r.Path, r.Do = "/nodes/{node}"+r.Path, h.proxied(r.Verb, r.Do)
	h.node.API().Handle(r)
}

// addOverviewPaths adds the paths with which scripts find nodes, free ids and snapshots.
func (h *Host) addOverviewPaths() {
	h.node.API().Handle(pvetool.Route{Verb: "get", Path: "/nodes", Do: func(ctx context.Context, r pvetool.Request) (any, error) { return h.nodeList(ctx, r) }})
	h.node.API().Handle(pvetool.Route{Verb: "get", Path: "/cluster/nextid", Options: map[string]pvetool.Option{"vmid": num}, Do: h.apiNextID})
	h.HandleOnNode(pvetool.Route{Verb: "get", Path: "/status", Do: h.apiNodeStatus})
	for _, k := range []*kind{vm, ct} {
		h.HandleOnNode(pvetool.Route{Verb: "get", Path: "/" + k.api + "/{vmid}/snapshot", Do: func(_ context.Context, r pvetool.Request) (any, error) {
			_, conf, err := h.guestOf(r, k)
			if err != nil {
				return nil, err
			}
			return conf.snapshotList(), nil
		}})
	}
}

func (h *Host) nodeList(ctx context.Context, r pvetool.Request) ([]pvetool.Object, error) {
	r.Options.Values = map[string]string{"type": "node"}
	body, err := h.apiResources(ctx, r)
	rows, _ := body.([]pvetool.Object)
	for _, row := range rows {
		delete(row, "cgroup-mode")
		delete(row, "hastate")
	}
	return rows, err
}

// apiNodeStatus has the fields of /nodes/{node}/status that the lab models.
func (h *Host) apiNodeStatus(ctx context.Context, r pvetool.Request) (any, error) {
	rows, err := h.nodeList(ctx, r)
	if err != nil {
		return nil, err
	}
	release := h.node.Release()
	status := pvetool.Object{"uptime": int64(h.m.Uptime().Seconds()), "pveversion": "pve-manager/" + release.Version + "/" + release.Hash}
	for _, row := range rows {
		if row["node"] != h.name {
			continue
		}
		status["cpu"], status["cpuinfo"] = row["cpu"], pvetool.Object{"cpus": row["maxcpu"], "model": h.cpuModel()}
		for field, column := range map[string]string{"memory": "mem", "rootfs": "disk"} {
			total, _ := row["max"+column].(int64)
			used, _ := row[column].(int64)
			status[field] = pvetool.Object{"total": total, "used": used, "free": total - used}
		}
	}
	return status, nil
}

func (h *Host) apiNextID(_ context.Context, r pvetool.Request) (any, error) {
	a := h.byProgram(r.Proc)
	taken := func(id int) bool { _, ok := a.anywhere(id); return ok }
	id := r.Options.Int("vmid")
	if id == 0 {
		lower, _ := number(a.datacenter("next-id")["lower"]).(int64)
		for id = max(int(lower), 100); taken(id) || a.idFlag("unique") && a.usedBefore(id); {
			id++
		}
	} else if taken(id) {
		return nil, pvetool.Invalid("vmid", fmt.Sprintf("VM %d already exists", id))
	} else if err := a.idRefusal(id); err != nil {
		return nil, pvetool.Invalid("vmid", err.Error())
	}
	if r.Options.WantsJSON() {
		return strconv.Itoa(id), nil // a string in Proxmox's JSON
	}
	return id, nil
}
