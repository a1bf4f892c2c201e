# frozen_string_literal: true

require_relative 'client'
require_relative 'lock'

$stdout.sync = true
addrs, *command = ARGV
client = addrs && Doozer::Client.new(addrs.split(','), key: ENV.fetch('KEY_FILE', nil))

case command
in ['set', path, rev, value]
  begin
    puts client.set(path, value, if_rev: Integer(rev))
  rescue Doozer::Refused => e
    abort "#{e.code}: #{e.message}"
  end
in ['watch', glob]
  client.watch(glob) { |files| puts files.sort.map { |file| file.join('=') }.join(' ') }
in ['lock', name, ttl, path]
  Doozer::Lock.hold(client, name, ttl: Float(ttl)) do |lock|
    puts "token #{lock.token}"
    $stdin.each_line(chomp: true) { |line| lock.set(path, line) }
  end
else
  abort <<~USAGE
    usage: main.rb HOST:PORT,... COMMAND
      set PATH REV VALUE  write a file if it is unchanged since REV; 0 creates it
      watch GLOB          print the files, now and after each change
      lock NAME TTL PATH  hold a lock, and write each line of the input to PATH
  USAGE
end
