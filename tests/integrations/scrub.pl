#!/usr/bin/perl
# Posts a multipart form with libcurl, as VICIdial's list filter does. Prints the body, and exits with libcurl's error number.
#
#   scrub.pl URL TIMEOUT_S < fields      one NAME=VALUE per line
use strict;
use warnings;
use WWW::Curl::Easy;
use WWW::Curl::Form;

my ($url, $timeout) = @ARGV;
my $form = WWW::Curl::Form->new;
while (my $field = <STDIN>) {
    chomp $field;
    my ($name, $value) = split /=/, $field, 2;
    $form->formadd($name, $value);
}
my $request = WWW::Curl::Easy->new;
$request->setopt(CURLOPT_URL, $url);
$request->setopt(CURLOPT_PROXY, '');
$request->setopt(CURLOPT_TIMEOUT, $timeout);
$request->setopt(CURLOPT_HTTPPOST, $form);
$request->setopt(CURLOPT_WRITEDATA, \*STDOUT);
exit $request->perform;
