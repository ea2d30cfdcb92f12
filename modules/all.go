// Package modules lists the built-in modules. There is no registration by import: what is not in All does not exist.
package modules

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules/access"
	"github.com/pxrun/pxrun/modules/apiobject"
	"github.com/pxrun/pxrun/modules/ceph"
	"github.com/pxrun/pxrun/modules/certificate"
	"github.com/pxrun/pxrun/modules/cluster"
	"github.com/pxrun/pxrun/modules/firewall"
	"github.com/pxrun/pxrun/modules/guest"
	"github.com/pxrun/pxrun/modules/ha"
	"github.com/pxrun/pxrun/modules/major"
	"github.com/pxrun/pxrun/modules/mapping"
	"github.com/pxrun/pxrun/modules/network"
	"github.com/pxrun/pxrun/modules/node"
	"github.com/pxrun/pxrun/modules/notification"
	"github.com/pxrun/pxrun/modules/provision"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/modules/storage"
	"github.com/pxrun/pxrun/modules/system"
	"github.com/pxrun/pxrun/modules/upgrade"
)

// All returns every built-in module. An import writes objects in this order, so a kind follows those that it refers to.
func All() []module.Module {
	return slices.Concat(
		access.All(), notification.All(), storage.All(), mapping.All(), provision.All(), node.All(),
		certificate.All(), firewall.All(), apiobject.All(), ceph.All(), cluster.All(), guest.All(), ha.All(), major.All(),
		network.All(), scripts.All(), system.All(), upgrade.All(),
	)
}
