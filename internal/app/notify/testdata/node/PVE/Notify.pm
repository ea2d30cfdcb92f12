# A stand-in that prints the rendered message as JSON, and logs the text of the variable LOG. Its files are below ROOT.
# It finds and refuses templates as proxmox-notify does in the version VERSION of libpve-rs-perl.
package PVE::Notify;

use strict;
use JSON::PP;

sub since { return eval "v$ENV{VERSION} ge v$_[0]" }

sub read_config {
    die "Connection refused\n" if $ENV{LOG} eq 'no pmxcfs';
    return bless {};
}

sub template {
    my ($name, $part) = @_;
    die { code => 500, message => "template name '$name' is invalid" } if since('0.16.3') && $name !~ /^\w[\w.-]*$/;
    my @folders = (since('0.9.4') ? '/etc/pve/notification-templates' : (), '/usr/share/pve-manager/templates');
    my ($file) = grep { -e } map { "$ENV{ROOT}$_/default/$name-$part.txt.hbs" } @folders;
    die "no template\n" if !$file;
    local (@ARGV, $/) = $file;
    return scalar <>;
}

sub send {
    my (undef, $severity) = splice(@_, 0, 2);
    my ($data, $fields) = splice(@_, -2);
    die { code => 500, message => 'the binding has failed' } if $ENV{LOG} eq 'die';
    kill 'ALRM', $$ if $ENV{LOG} eq 'timeout';
    my @templates = @_ == 2 ? @_ : map { template($_[0], $_) } qw(subject body);
    s/\{\{(?:(subject|body)|[#\/]verbatim-monospaced)\}\}/$1 ? $data->{$1} : ''/ge for @templates;
    print encode_json({ subject => $templates[0], body => $templates[1], severity => $severity, arguments => scalar(@_), %$fields }), "\n";
    print STDERR $ENV{LOG};
}

1;
