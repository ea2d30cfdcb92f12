# try requests through pveproxy
# Each argument is "NAME PATH..." or "NAME address". Prints "NAME OUTCOME REASON" for each. The ticket stays in this process.
use strict;
use Socket qw(getaddrinfo getnameinfo NI_NUMERICHOST SOCK_STREAM);
use Net::SSLeay;
use PVE::Ticket;

$| = 1;
$SIG{PIPE} = "IGNORE";
$SIG{ALRM} = sub { die "failed no answer within 8 seconds\n" };

sub slurp {
	open(my $file, "<", shift) or return "";
	local $/;
	return scalar <$file>;
}

my %setting = slurp("/etc/default/pveproxy") =~ /^\h*(?:export\h+)?(\w+)=["\x27]?([^"\x27\s]*)/mg;
my $context = Net::SSLeay::CTX_new();
my ($socket, $tls, $ticket);

# ALLOW_FROM often has the addresses of the nodes, and lacks the loopback. bind succeeds only for a local address.
sub connect_proxy {
	my $problem = "failed nothing listens on port 8006";
	my $restricted = $setting{DENY_FROM} || $setting{POLICY};
	for my $host ($setting{LISTEN_IP} || (), "127.0.0.1", slurp("/proc/sys/kernel/hostname") =~ /(\S+)/) {
		my ($from, $to) = map { (getaddrinfo($host, $_, { socktype => SOCK_STREAM }))[1] } 0, 8006;
		next unless $to && socket($socket, $to->{family}, SOCK_STREAM, 0);
		next unless bind($socket, $from->{addr}) && connect($socket, $to->{addr});
		$tls = Net::SSLeay::new($context);
		Net::SSLeay::set_fd($tls, fileno $socket);
		return if Net::SSLeay::connect($tls) == 1;
		$problem = ($restricted ? "unclear" : "failed") . " pveproxy closes the connection";
	}
	die "$problem\n";
}

# Any local user could listen on the port, so only a server with a certificate of this node gets a ticket.
# pveproxy would reject the ticket of a disabled root, and one from a key that is overdue for rotation.
sub make_ticket {
	my $shown = Net::SSLeay::PEM_get_string_X509(Net::SSLeay::get_peer_certificate($tls));
	my $own = slurp("/etc/pve/local/pveproxy-ssl.pem") . slurp("/etc/pve/local/pve-ssl.pem");
	return if index($own =~ s/\s//gr, $shown =~ s/\s//gr) < 0;
	my ($enabled, $expires) = slurp("/etc/pve/user.cfg") =~ /^user:root\@pam:(\d):(\d*)/m;
	return if $enabled eq "0" || ($expires && $expires < time);
	my $key = slurp("/etc/pve/priv/authkey.key");
	return if !$key || -M "/etc/pve/authkey.pub" >= 1;
	return PVE::Ticket::assemble_rsa_ticket(Crypt::OpenSSL::RSA->new_private_key($key), "PVE", q(root@pam));
}

sub receive {
	my $part = Net::SSLeay::read($tls);
	return length $part ? $part : die "failed GET $_[0]: the connection was closed\n";
}

sub get {
	my ($path) = @_;
	if (!$tls) {
		connect_proxy();
		$ticket = make_ticket();
	}
	my $api = $path =~ m{^/api2/};
	$path = "/api2/json/access/domains" if $api && !$ticket; # the login form asks for this
	my $cookie = $api && $ticket ? "Cookie: PVEAuthCookie=$ticket\r\n" : "";
	Net::SSLeay::write($tls, "GET $path HTTP/1.1\r\nHost: localhost:8006\r\nConnection: keep-alive\r\n$cookie\r\n");
	my $answer = "";
	$answer .= receive($path) until $answer =~ /\r\n\r\n/;
	my ($head, $body) = split /\r\n\r\n/, $answer, 2;
	my ($status) = $head =~ /^\S+ ([^\r\n]*)/;
	die "failed GET $path: HTTP $status\n" if $status !~ /^200/;
	my ($length) = $head =~ /^Content-Length: (\d+)/mi;
	$body .= receive($path) while length $body < $length;
	die "failed GET $path: the answer has no data\n" if $body !~ ($api ? qr/"data"\s*:\s*[\[{]/ : qr/\S/);
	undef $tls if $head =~ /^Connection: close/mi;
}

# A reload keeps the old socket, so both the setting and the socket count. The requests report a missing socket.
sub check_address {
	if (my $host = $setting{LISTEN_IP}) {
		my (undef, $own) = getaddrinfo($host, 0, { socktype => SOCK_STREAM });
		my $probe;
		my $bound = $own && socket($probe, $own->{family}, SOCK_STREAM, 0) && bind($probe, $own->{addr});
		die "failed LISTEN_IP $host is not an address of this node\n" if !$bound;
		my (undef, $address) = getnameinfo($own->{addr}, NI_NUMERICHOST);
		die "failed LISTEN_IP $host is a loopback address\n" if $address =~ /^((::ffff:)?127\.|::1$)/;
	}
	my @sockets = qx(ss -Hltn sport = :8006);
	my @public = grep { !/ (127\.|\[::1\]|\[::ffff:127\.)/ } @sockets;
	die "failed pveproxy listens only on a loopback address\n" if @sockets && !@public;
}

for (@ARGV) {
	my ($name, @paths) = split;
	alarm 8;
	my $works = eval { $_ eq "address" ? check_address() : get($_) for @paths; 1 };
	alarm 0;
	my ($problem) = split /\n/, $@;
	$problem = "failed $problem" if $problem !~ /^(failed|unclear) /;
	print "$name ", $works ? "works" : $problem, "\n";
	undef $tls if !$works;
}
