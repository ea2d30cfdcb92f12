package PVE::INotify;

sub nodename { return 'pve1' }

1;
