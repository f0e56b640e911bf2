import { useEffect, useState } from 'preact/hooks'

/** Returns the browser's time, and renders the component again every second. */
export function useNow(): number {
  const [, setTick] = useState(0)
  useEffect(() => {
    const timer = window.setInterval(() => setTick((tick) => tick + 1), 1000)
    return () => window.clearInterval(timer)
  }, [])
  return Date.now()
}
