# A stand-in that prints the rendered message as JSON, and logs the text of the variable LOG.
package PVE::Notify;

use strict;
use JSON::PP;

sub read_config { return bless {} }

sub send {
    my (undef, $severity) = splice(@_, 0, 2);
    my ($data, $fields) = splice(@_, -2);
    die "the binding has failed\n" if $ENV{LOG} eq 'die';
    my @templates = @_ == 2 ? @_ : map { local (@ARGV, $/) = "$_[0]-$_.txt.hbs"; scalar <> } qw(subject body);
    s/\{\{(?:(subject|body)|[#\/]verbatim-monospaced)\}\}/$1 ? $data->{$1} : ''/ge for @templates;
    print encode_json({ subject => $templates[0], body => $templates[1], severity => $severity, arguments => scalar(@_), %$fields }), "\n";
    print STDERR $ENV{LOG};
}

1;
