package guestconf

import (
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// Common are the arguments of both kinds.
type Common struct {
	Name        string         `hcl:"name,optional" doc:"The guest's name, which must be a valid DNS name (default: the task's name)."`
	Description *string        `hcl:"description,optional" pve:"description" doc:"The guest's notes."`
	Tags        []string       `hcl:"tags,optional" pve:"tags" doc:"The complete list of the guest's tags."`
	Cores       int            `hcl:"cores,optional" pve:"cores" min:"1" doc:"The number of CPU cores."`
	Memory      MiB            `hcl:"memory,optional" pve:"memory" doc:"The memory size, such as \"4G\". A number without a unit means MiB. The default is 2G for a new VM and 512M for a new container."`
	OnBoot      *bool          `hcl:"on_boot,optional" pve:"onboot" doc:"Whether the guest starts when its node boots."`
	Startup     map[string]int `hcl:"startup,optional" pve:"startup,props=order" doc:"The guest's startup order, and its startup and shutdown delays in seconds." example:"{ order = 2, up = 30, down = 60 }"`
	Protection  *bool          `hcl:"protection,optional" pve:"protection" doc:"Whether Proxmox VE protects the guest and its disks from removal."`
}

// Further are the options that have no argument of their own.
type Further struct {
	Options map[string]config.Scalar `hcl:"options,optional" doc:"Additional options, by their Proxmox VE names. pxrun compares each value as a whole with the value in the guest's config."`
	Remove  []string                 `hcl:"remove,optional" doc:"Options to remove from the guest's config. Use their Proxmox VE names."`
}

// Properties are those of a device that have no argument of their own.
type Properties struct {
	Options map[string]config.Scalar `hcl:"options,optional" doc:"Additional properties, by their Proxmox VE names. An empty value removes the property."`
}

// VM is the config of a virtual machine.
type VM struct {
	Common
	Sockets   int        `hcl:"sockets,optional" pve:"sockets" min:"1" doc:"The number of CPU sockets."`
	CPU       string     `hcl:"cpu,optional" pve:"cpu" doc:"The CPU type. By default, a new VM gets the highest x86-64-vN type that all nodes support. On arm64, a new VM gets the type \"host\"."`
	Balloon   *MiB       `hcl:"balloon,optional" pve:"balloon" doc:"The minimum memory for ballooning. 0 disables ballooning."`
	OSType    string     `hcl:"os_type,optional" pve:"ostype" doc:"The operating system, such as win11 (default at creation: l26, which is Linux)."`
	Machine   string     `hcl:"machine,optional" pve:"machine" doc:"The machine type, such as q35."`
	Agent     *bool      `hcl:"agent,optional" pve:"agent" doc:"Whether the VM runs the QEMU guest agent. If this is true but no agent is running, shutdowns time out."`
	BootOrder []string   `hcl:"boot_order,optional" min:"1" doc:"The devices to boot from, in order. By default, a new VM tries the first disk, the CD-ROM drives and net0. If the disk was copied from an image, net0 is omitted."`
	Disks     []Disk     `hcl:"disk,block" doc:"A disk. Disks that the task does not declare are not changed."`
	CDROMs    []CDROM    `hcl:"cdrom,block" doc:"A CD-ROM drive."`
	NICs      []VMNIC    `hcl:"nic,block" doc:"A network interface. An existing interface keeps its MAC address and all properties that you do not set."`
	Devices   []Device   `hcl:"device,block" doc:"A PCI device, USB device or directory from a resource mapping."`
	UEFI      *UEFI      `hcl:"uefi,block" doc:"Boot with UEFI. Adds an EFI disk if there is none."`
	TPM       *TPM       `hcl:"tpm,block" doc:"Adds a TPM if there is none."`
	CloudInit *CloudInit `hcl:"cloud_init,block" doc:"Cloud-init settings. Adds a cloud-init drive if there is none."`
	Further
}

// Container is the config of a container.
type Container struct {
	Common
	Swap          *MiB                       `hcl:"swap,optional" pve:"swap" doc:"The swap size. A number without a unit means MiB."`
	Unprivileged  *bool                      `hcl:"unprivileged,optional" pve:"unprivileged" doc:"Whether the container is unprivileged (default at creation: true). Cannot be changed later."`
	Features      map[string]config.Scalar   `hcl:"features,optional" pve:"features,props" doc:"The container's features. By default, a new unprivileged container has nesting enabled. Features that are not listed are not changed." example:"{ nesting = true, keyctl = true }"`
	Nameservers   []string                   `hcl:"nameservers,optional" pve:"nameserver" doc:"The DNS servers. If none are set, the container uses the node's DNS servers."`
	SearchDomains []string                   `hcl:"search_domains,optional" pve:"searchdomain" doc:"The DNS search domains."`
	Password      secret.String              `hcl:"password,optional" doc:"The root password. Used only when the container is created from an image."`
	SSHKeys       []string                   `hcl:"ssh_keys,optional" doc:"Public SSH keys for root. Used only when the container is created from an image."`
	LXC           map[string]config.Repeated `hcl:"lxc,optional" doc:"Raw LXC keys, with or without the \"lxc.\" prefix. If a key needs several lines, list all its values in order. An empty list removes the key. Other keys are not changed." example:"{ \"lxc.apparmor.profile\" = \"unconfined\" }"`
	RootFS        *RootFS                    `hcl:"rootfs,block" doc:"The root file system (default size at creation: 8G)."`
	Mounts        []Mount                    `hcl:"mount,block" doc:"A mount point. Mount points that the task does not declare are not changed."`
	NICs          []ContainerNIC             `hcl:"nic,block" doc:"A network interface. An existing interface keeps its MAC address and all properties that you do not set."`
	Further
}

// Space is the place and size of a volume.
type Space struct {
	Storage string `hcl:"storage,optional" doc:"The storage for the volume. If the volume already exists on another storage, pxrun refuses the task. To move the volume, use a move_disk task."`
	Size    Size   `hcl:"size,optional" doc:"The size, such as \"32G\". A volume can grow but cannot shrink."`
}

// Attachment is what a disk and a mount point share.
type Attachment struct {
	Volume string `hcl:"volume,optional" doc:"An existing volume or a path on the node, to use instead of a new volume. For a VM, the path must be under /dev. If the volume is already detached, the \"ensure\" argument applies only if you specify the volume here."`
	Backup *bool  `hcl:"backup,optional" pve:"backup" doc:"Whether backups include the volume (default for a new volume: true)."`
	Ensure string `hcl:"ensure,optional" default:"present" oneof:"present detached absent" doc:"Whether the volume is attached. The value \"detached\" keeps the data as an unused disk. The value \"absent\" destroys the data."`
}

// Disk is a disk of a VM.
type Disk struct {
	Slot string `hcl:"slot,label" doc:"The disk's key in the VM config, such as scsi0, virtio1, sata0 or ide0."`
	Space
	Image string `hcl:"image,optional" doc:"The disk image to copy into a new disk: a volume ID, a path or a URL. Ignored once the disk exists."`
	Download
	Format   string `hcl:"format,optional" oneof:"raw qcow2 vmdk" doc:"The format of a new disk on a file-based storage."`
	Discard  *bool  `hcl:"discard,optional" also:"on=true ignore=false" pve:"discard" doc:"Whether freed blocks go back to the storage (default for a new disk: true)."`
	IOThread *bool  `hcl:"iothread,optional" pve:"iothread" doc:"Whether the disk has its own I/O thread (default for a new disk: true, if the disk controller supports it)."`
	SSD      *bool  `hcl:"ssd,optional" pve:"ssd" doc:"Whether the guest sees the disk as an SSD."`
	Cache    string `hcl:"cache,optional" pve:"cache" oneof:"none writethrough writeback unsafe directsync" doc:"The cache mode."`
	Attachment
	Properties
}

// Download says how an image is fetched that is not on a storage yet.
type Download struct {
	Checksum     string `hcl:"checksum,optional" doc:"The checksum of the image: sha256:HEX, sha512:HEX or the URL of a checksum list. Required if the image is an HTTP URL. With the value \"none\", pxrun trusts the first download, and checks that later downloads have the same checksum."`
	ImageStorage string `hcl:"image_storage,optional" doc:"The storage for a downloaded image. The default is a shared storage that allows the image's content type. If no such storage exists, the default is \"local\"."`
}

// RootFS is the root file system of a container.
type RootFS struct {
	Space
	Properties
}

// Mount is a mount point of a container.
type Mount struct {
	Slot string `hcl:"slot,label" doc:"The mount point's key in the container config, such as mp0."`
	Path string `hcl:"path,optional" pve:"mp" doc:"The path inside the container. Required for a new mount point."`
	Space
	ReadOnly *bool `hcl:"read_only,optional" pve:"ro" doc:"Whether the mount point is read-only."`
	Attachment
	Properties
}

// CDROM is a CD-ROM drive.
type CDROM struct {
	Slot  string `hcl:"slot,label" doc:"The drive's key in the VM config, such as ide2."`
	Image string `hcl:"image,optional" pve:"file" doc:"The ISO image in the drive: a volume ID, a URL, or \"none\" for an empty drive."`
	Download
	Ensure string `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the drive should exist."`
}

// NIC is what the network interfaces of both kinds share.
type NIC struct {
	Slot     string `hcl:"slot,label" doc:"The interface's key in the guest config, such as net0."`
	Bridge   string `hcl:"bridge,optional" pve:"bridge" doc:"The bridge or VNet (default for a new interface: vmbr0)."`
	VLAN     *int   `hcl:"vlan,optional" pve:"tag" min:"0" max:"4094" doc:"The VLAN tag, or 0 for none."`
	MAC      string `hcl:"mac,optional" pve:"macaddr" doc:"The MAC address of a new interface or a new clone (default: a random one). pxrun never changes the MAC address of an existing interface."`
	Firewall *bool  `hcl:"firewall,optional" pve:"firewall" doc:"Whether the guest's firewall is enabled on this interface."`
	MTU      int    `hcl:"mtu,optional" pve:"mtu" min:"1" doc:"The MTU."`
	Address  string `hcl:"address,optional" pve:"ip" doc:"The IPv4 address with its prefix length, or \"dhcp\". A VM gets this setting through cloud-init."`
	Gateway  string `hcl:"gateway,optional" pve:"gw" doc:"The IPv4 gateway."`
	Address6 string `hcl:"address6,optional" pve:"ip6" doc:"The IPv6 address with its prefix length, or \"dhcp\" or \"auto\"."`
	Gateway6 string `hcl:"gateway6,optional" pve:"gw6" doc:"The IPv6 gateway."`
	Ensure   string `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the interface should exist."`
}

// VMNIC is a network interface of a VM.
type VMNIC struct {
	NIC
	Model string `hcl:"model,optional" pve:"model" doc:"The model, such as e1000 (default for a new interface: virtio)."`
	Properties
}

// ContainerNIC is a network interface of a container.
type ContainerNIC struct {
	NIC
	Name string `hcl:"name,optional" pve:"name" doc:"The interface name inside the container (default for a new interface: eth0 for net0)."`
	Properties
}

// Device is a mapped device of a VM.
type Device struct {
	Slot    string `hcl:"slot,label" doc:"The device's key in the VM config, such as hostpci0, usb0 or virtiofs0."`
	Mapping string `hcl:"mapping" pve:"mapping" doc:"The name of the resource mapping."`
	Properties
}

// UEFI is the firmware of a VM and its EFI disk.
type UEFI struct {
	Storage    string `hcl:"storage,optional" doc:"The storage for the EFI disk (default at creation: the storage of the first disk)."`
	SecureBoot *bool  `hcl:"secure_boot,optional" pve:"pre-enrolled-keys" doc:"Whether the EFI disk has pre-enrolled Secure Boot keys (default at creation: true). Cannot be changed later."`
}

// TPM is the TPM of a VM.
type TPM struct {
	Storage string `hcl:"storage,optional" doc:"The storage for the TPM state (default at creation: the storage of the first disk)."`
	Version string `hcl:"version,optional" pve:"version" oneof:"v1.2 v2.0" doc:"The TPM version (default at creation: v2.0). Cannot be changed later."`
}

// CloudInit is what cloud-init sets up in a VM.
type CloudInit struct {
	User          *string           `hcl:"user,optional" pve:"ciuser" doc:"The user to create instead of the image's default user."`
	Password      secret.String     `hcl:"password,optional" doc:"The user's password, or its crypt hash."`
	SSHKeys       []string          `hcl:"ssh_keys,optional" pve:"sshkeys,array" doc:"The user's public SSH keys."`
	Nameservers   []string          `hcl:"nameservers,optional" pve:"nameserver" doc:"The DNS servers. If none are set, the VM uses the node's DNS servers."`
	SearchDomains []string          `hcl:"search_domains,optional" pve:"searchdomain" doc:"The DNS search domains."`
	Upgrade       *bool             `hcl:"upgrade,optional" pve:"ciupgrade" doc:"Whether packages are upgraded at the first boot. Proxmox VE's default is true."`
	Snippets      map[string]string `hcl:"snippets,optional" pve:"cicustom,props" doc:"Custom cloud-init snippets by type: user, network, meta or vendor. If you set a snippet for a type, Proxmox VE uses only the snippet and generates no data of that type." example:"{ vendor = \"nas:snippets/agent.yaml\" }"`
	Storage       string            `hcl:"storage,optional" doc:"The storage of a new cloud-init drive (default: the storage of the first disk)."`
}
