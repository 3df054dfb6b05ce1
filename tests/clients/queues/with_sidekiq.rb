# Sidekiq's jobs for run.py, and its producer if this file is the main program. Sidekiq takes no hash tag.
ENV["REDIS_URL"] = ENV.fetch("QUEUE_URLS").split.first
require "sidekiq"
require "sidekiq/api"
require "timeout"

Sidekiq.logger.level = Logger::WARN
EVENTS = File.open(ENV.fetch("QUEUE_EVENTS"), "a")
RETRIED = "#{EVENTS.path}.retried"

# One write, so that the lines of several processes do not mix.
def record(*words)
  EVENTS.syswrite("#{words.join(" ")}\n")
end

class Job
  include Sidekiq::Worker

  def perform(number)
    record("ran", number, ENV.fetch("QUEUE_WORKER"))
  end
end

class FailOnce
  include Sidekiq::Worker

  def perform
    Dir.mkdir("#{EVENTS.path}.failed")
    raise "the first attempt fails on purpose"
  rescue Errno::EEXIST
    File.write(RETRIED, "")
  end
end

def enqueue(number)
  Job.perform_async(number)
  record("acked", number)
rescue => error
  warn "job #{number}: #{error.inspect}"
  record("refused", number)
  sleep 0.1
end

def features
  id = FailOnce.perform_in(0.3)
  Timeout.timeout(60) do
    sleep 0.1 until (failed = Sidekiq::RetrySet.new.find_job(id))
    # As the button in Sidekiq's web interface does. By itself the retry would wait 15 seconds or more.
    failed.retry
    sleep 0.05 until File.exist?(RETRIED)
  end
  record("features")
end

if $PROGRAM_NAME == __FILE__
  $stdin.each_line do |line|
    order, number = line.split
    case order
    when "job" then enqueue(Integer(number))
    when "audit" then record("audit", Sidekiq::Queue.new.size)
    else features
    end
  end
end
