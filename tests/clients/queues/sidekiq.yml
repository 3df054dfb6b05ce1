:concurrency: 2
# In seconds. By default the first look for delayed jobs comes after 10 to 15.
:poll_interval_average: 0.3
