# Talks to a node's neighbours by ARP and neighbour discovery, which Proxmox's firewall lets pass. A node has no arping,
# but it has Python: ifupdown2 is written in it.
#
#   probe OWN PEER SIZE   prints whether a packet of SIZE bytes gets to PEER: passed, dropped or silent
#   announce ADDRESS...   tells the neighbours where the node's addresses are; those named are known to be its own
import contextlib
import json
import select
import socket
import struct
import subprocess
import sys
import time

ARP, BROADCAST = 0x0806, b"\xff" * 6
SOLICITATION, ADVERTISEMENT, OVERRIDE, ROUTER = 135, 136, 0x20, 0x80


def ip(*words):
    return json.loads(subprocess.check_output(("ip", "-j") + words))


def packed(mac):
    return bytes.fromhex(mac.replace(":", ""))


def mac_of(link):
    return packed(link["address"])


def received(sock, seconds):
    end = time.monotonic() + seconds
    while select.select([sock], [], [], max(0, end - time.monotonic()))[0] and time.monotonic() < end:
        yield sock.recv(128)


def arp(link, sender, target, to=BROADCAST, size=0, wait=0.0):
    """Sends a request that is padded to a size, and returns the MAC addresses that answer it."""
    sender, target = socket.inet_aton(sender), socket.inet_aton(target)
    request = struct.pack("!HHBBH6s4s6s4s", 1, 0x0800, 6, 4, 1, mac_of(link), sender, bytes(6), target)
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as sock:
        sock.bind((link["ifname"], ARP))
        sock.sendto(request.ljust(size, b"\0"), (link["ifname"], ARP, 0, 0, to))
        return {r[8:14] for r in received(sock, wait) if r[6:8] == b"\0\2" and r[14:18] == target and r[24:28] == sender}


def discover(link, own, to, kind, flags, target, options, wait=0.0):
    """Sends a message of neighbour discovery, and returns whether the target is advertised in return."""
    target = socket.inet_pton(socket.AF_INET6, target)
    with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as sock:
        for option in socket.IPV6_UNICAST_HOPS, socket.IPV6_MULTICAST_HOPS:
            sock.setsockopt(socket.IPPROTO_IPV6, option, 255)
        sock.bind((own, 0, 0, link["ifindex"]))
        sock.sendto(struct.pack("!BxxxBxxx16s", kind, flags, target) + options, (to, 0, 0, link["ifindex"]))
        return any([r[0] == ADVERTISEMENT and r[8:24] == target for r in received(sock, wait)])


def padding(size):
    """Returns options of an experimental type, which a receiver skips. Their length is counted in eights of bytes."""
    lengths = [255] * (size // 8 // 255) + [size // 8 % 255]
    return b"".join(bytes([253, n]).ljust(8 * n, b"\0") for n in lengths if n)


def probe(own, peer, size):
    route = ip("route", "get", peer, *(("from", own) if own != "-" else ()))[0]
    link, size = ip("link", "show", "dev", route["dev"])[0], int(size)
    if "gateway" in route or size > link["mtu"]:
        return "silent"
    own = route.get("prefsrc", own)

    def answers(size, to):
        if ":" in peer:
            return discover(link, own, peer, SOLICITATION, 0, peer, padding(max(0, size - 64)), 0.2)
        # The sender 0.0.0.0 tells the answer from those to the kernel's own requests. It is never broadcast: each idle
        # NIC of the peer would answer, and this node's kernel would send there from then on.
        return bool(arp(link, "0.0.0.0", peer, to, size, 0.2))

    def candidates():
        """Yields the peer's MAC address: the one that the kernel uses, then those that claim it."""
        for entry in ip("neigh", "show", "to", peer, "dev", link["ifname"]):
            if "lladdr" in entry:
                yield packed(entry["lladdr"])
        for _ in range(2):
            yield from [peer] if ":" in peer else arp(link, own, peer, wait=0.2)

    to = next((mac for mac in candidates() if answers(0, mac)), None)
    if to is None:
        return "silent"
    for _ in range(3):
        with contextlib.suppress(OSError):  # a virtual link tells the sender of a drop
            if answers(size, to):
                return "passed"
    return "dropped" if answers(0, to) else "silent"


def still_has(link, address):
    """A revert may have taken the address away, or changed the MAC address, since the link was read."""
    return any(now["address"] == link["address"] and address in [a["local"] for a in now["addr_info"]]
               for now in ip("addr") if now["ifindex"] == link["ifindex"])


def announce_link(link, known, own_macs, gateways):
    for a in link["addr_info"]:
        address = a["local"]
        if a["scope"] == "host" or a.get("tentative"):
            continue
        # A mistyped address must not take the traffic of the machine that has it.
        if a["family"] == "inet" and address not in known and arp(link, "0.0.0.0", address, wait=0.3) - own_macs:
            continue
        if not still_has(link, address):
            continue
        if a["family"] == "inet6":
            with open("/proc/sys/net/ipv6/conf/%s/forwarding" % link["ifname"]) as forwarding:
                flags = OVERRIDE | (ROUTER if int(forwarding.read()) else 0)
            discover(link, address, "ff02::1", ADVERTISEMENT, flags, address, b"\2\1" + mac_of(link))
        else:
            # Some routers ignore a gratuitous ARP, but all learn from a request for their own address.
            for target in [address] + gateways:
                arp(link, address, target)


def announce(*prefixes):
    known = {prefix.partition("/")[0] for prefix in prefixes}
    # A port may take seconds to get its carrier, and half a minute to pass STP.
    for pause in 0, 1, 1, 1, 2, 2, 3, 3, 5, 7, 10:
        time.sleep(pause)
        links = [link for link in ip("addr") if link.get("link_type") == "ether"]
        routes = [r for r in ip("-4", "route", "show", "default") if "gateway" in r]
        for link in links:
            flags, scopes = link["flags"], {a["scope"] for a in link["addr_info"]}
            if "LOWER_UP" not in flags or "NOARP" in flags or "global" not in scopes:
                continue
            gateways = [r["gateway"] for r in routes if r["dev"] == link["ifname"]]
            with contextlib.suppress(OSError):  # the link is being changed, and the next round finds it as it is then
                announce_link(link, known, set(map(mac_of, links)), gateways)


print({"probe": probe, "announce": announce}[sys.argv[1]](*sys.argv[2:]))
